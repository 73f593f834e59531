/**
 * Decommissions this peer, or an unreachable peer. Each call derives the remaining steps from the current
 * state and performs the first of them, so the caller can repeat the call after any interruption.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { waitAtMost } from '../../contract/abort.js';
import type { DecommissionProgress } from '../../contract/schemas/lock-and-admin-replies.js';
import { RumeurError } from '../../model/base/errors.js';
import type { BucketName, PeerId } from '../../model/base/ids.js';
import { listStoredNames, parseStoredName, toUserName } from '../../model/placement/stored-names.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { ClusterService } from '../cluster/cluster-service.js';
import type { Admissions } from '../cluster/invite-and-evict.js';
import type { ConsensusBucket } from '../consensus/consensus-bucket.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import type { DecommissionState } from './decommission-state.js';
import { handOver } from './handover.js';

/** The time limit of each wait within a step. A step that exceeds it fails, and the caller repeats it. */
const MAX_WAIT_MS = 2_000;
const POLL_MS = 50;

interface DecommissionDependencies {
  readonly engine: Engine;
  readonly cluster: ClusterService;
  readonly consensus: ConsensusService;
  readonly state: DecommissionState;
  readonly isTemporary: boolean;
  /** Absent if security is off. */
  readonly admissions: Admissions | undefined;
}

interface NamedPeer {
  readonly id: PeerId;
  readonly name: string;
}

interface Step {
  readonly description: string;
  readonly run: () => Promise<unknown>;
}

/**
 * @param peer the name, id or address of the peer to decommission
 * @throws RumeurError `NOT_FOUND`; `INVALID_STATE` if the peer cannot be decommissioned. After any other error,
 *   the call may be repeated.
 */
export async function decommission(
  dependencies: DecommissionDependencies,
  peer: string,
  isDryRun: boolean,
): Promise<DecommissionProgress> {
  const { engine } = dependencies;
  const target = resolveTarget(dependencies, peer);
  const isSelf = target.id === engine.peerId;
  const plan = (): Step[] => (isSelf ? planOwnSteps : planRemoval)(dependencies, target);
  const [next] = plan();
  const warning = next && !isSelf ? describeLoss(engine, target) : undefined;
  const performed = isDryRun ? undefined : next;
  await performed?.run();
  return {
    ...target,
    ...(performed && { performed: performed.description }),
    remaining: plan().map(({ description }) => description),
    ...(warning !== undefined && { warning }),
  };
}

function resolveTarget({ engine, cluster }: DecommissionDependencies, peer: string): NamedPeer {
  const { inspector } = engine;
  // The peer list omits evicted peers, so a repeated command finds its target in the member table.
  const isListed = cluster.getPeers().some(({ name }) => name === peer);
  const isSelf = inspector.identifyPeer(engine.peerId).name === peer;
  const id = ((isListed || isSelf ? undefined : inspector.findMemberId(peer)) ??
    cluster.resolvePeer(peer)) as PeerId;
  const { name } = inspector.identifyPeer(id);
  if (name !== null) return { id, name };
  throw new RumeurError('NOT_FOUND', `no peer has ever connected as '${peer}'`, {
    hint: 'getPeers lists the known peers',
  });
}

function planOwnSteps(dependencies: DecommissionDependencies, target: NamedPeer): Step[] {
  const { engine, state, isTemporary } = dependencies;
  if (isTemporary) throw createTemporaryError(target);
  if (state.stage === 'done') return [];
  const evict = { description: 'evict it from the cluster', run: () => evictSelf(dependencies) };
  if (state.stage === 'handed-over') return [evict];
  const moves = planShardMoves(engine, target);
  const steps = [
    ...planVoterChanges(dependencies, target),
    { description: 'hand over its writes', run: () => handOverAll(dependencies, target) },
    evict,
  ];
  if (state.stage === 'draining') return [...moves, ...steps];
  checkOtherCopies(engine, target);
  return [
    ...moves,
    { description: 'drain its clients and refuse writes', run: () => state.enter('draining') },
    ...steps,
  ];
}

const isShard = (stored: BucketName): boolean => parseStoredName(stored).shard !== undefined;

/** The peer stays in service while its shards move, so that a shard with one replica stays available. */
function planShardMoves(engine: Engine, { id, name }: NamedPeer): Step[] {
  const listShards = (): BucketName[] =>
    engine.placement.catalog
      .list()
      .flatMap(listStoredNames)
      .filter(
        (stored) =>
          isShard(stored) && (engine.placement.getCopyState(stored) ?? engine.placement.wantsCopy(stored)),
      );
  const shards = listShards();
  const last = shards.find((stored) => {
    const definition = engine.placement.catalog.findOwner(stored);
    return definition && engine.placement.listShardCandidates(definition).every(({ peer }) => peer === id);
  });
  if (last) throw createLastCopyError(name, last);
  const run = async (): Promise<void> => {
    engine.enqueue({ kind: 'vacate' });
    const deadline = performance.now() + MAX_WAIT_MS;
    while (listShards().length > 0 && performance.now() < deadline) await sleep(POLL_MS);
    const { length } = listShards();
    if (length > 0)
      throw new RumeurError(
        'CATCHING_UP',
        `${name} still holds ${length} ${length === 1 ? 'shard' : 'shards'}`,
        {
          hint: 'repeat the command. A shard moves only while all its new holders run; `bucket show` lists them. To cancel, restart this peer',
        },
      );
  };
  return shards.length > 0 ? [{ description: 'move its shards to other peers', run }] : [];
}

function planRemoval(dependencies: DecommissionDependencies, target: NamedPeer): Step[] {
  const { engine, cluster, admissions } = dependencies;
  const row = cluster.getPeers().find(({ id }) => id === target.id);
  if (row?.temporary) throw createTemporaryError(target);
  if (row && (row.direction !== null || row.state === 'alive'))
    throw new RumeurError('INVALID_STATE', `${target.name} is running, so it must hand over its own writes`, {
      hint: `run \`rumeur <config> decommission\` with the config of ${target.name}`,
      details: { url: row.url },
    });
  const steps = planVoterChanges(dependencies, target);
  if (engine.inspector.isBanned(target.id)) return steps;
  checkOtherCopies(engine, target);
  const run = (): Promise<unknown> =>
    row?.fingerprint && admissions?.isShared(cluster.getPeers(), row.fingerprint)
      ? engine.request({ kind: 'evict', target: target.id })
      : cluster.removePeer(target.id, true);
  return [...steps, { description: 'evict it from the cluster', run }];
}

function checkOtherCopies(engine: Engine, { id, name }: NamedPeer): void {
  const { placement, inspector } = engine;
  const remote = placement.catalog
    .list()
    .flatMap(listStoredNames)
    .filter((stored) => placement.listCopies(stored).some(({ peer }) => peer === id));
  const last = [...engine.buckets().map((bucket) => bucket.name), ...remote].find((stored) => {
    if (id === engine.peerId && isShard(stored)) return false;
    // A copy that is joining cannot serve without a complete copy, and one that is leaving acknowledges
    // nothing.
    const others = placement
      .listCopies(stored)
      .filter(({ peer, state }) => peer !== id && state === 'serving');
    return !inspector.listLiveHolders(stored).some((holder) => others.some(({ peer }) => peer === holder.id));
  });
  if (last) throw createLastCopyError(name, last);
}

const createLastCopyError = (peer: string, stored: BucketName): RumeurError =>
  new RumeurError('INVALID_STATE', `${peer} may have the last copy of bucket '${toUserName(stored)}'`, {
    hint: 'nothing was changed: first connect another permanent peer that stores this bucket on disk. `bucket update --on` assigns it to more peers',
  });

const isVoter = ({ state }: ConsensusBucket, { id }: NamedPeer): boolean =>
  [...state.leadership.voters, ...(state.leadership.nextVoters ?? [])].some((voter) => voter.id === id);

function planVoterChanges({ engine, consensus }: DecommissionDependencies, target: NamedPeer): Step[] {
  const groups = [...consensus.buckets.values()].filter((group) => isVoter(group, target));
  return groups.map((group) => {
    const names = chooseVoters(engine, group, target).map(({ name }) => name);
    return {
      description: `change the voters of '${group.name}' to ${names.join(', ')}`,
      run: async () => {
        // The new list must derive from the committed voters.
        await syncWithLeader(group);
        if (group.state.leadership.nextVoters) throw createVoterChangeError(group);
        if (!isVoter(group, target)) return;
        const peers = chooseVoters(engine, group, target).map(({ id }) => id);
        await group.propose({ do: 'voters', peers }, MAX_WAIT_MS);
        await group.whenReadable(() => undefined, MAX_WAIT_MS);
      },
    };
  });
}

/** Returns the new voters. If there are linked non-voters, the first by name replaces the target. */
function chooseVoters(engine: Engine, group: ConsensusBucket, target: NamedPeer): NamedPeer[] {
  const { voters } = group.state.leadership;
  const kept = voters.filter(({ id }) => id !== target.id);
  const spare = engine.inspector
    .listLiveHolders(group.name)
    .filter(({ id }) => id !== target.id && !voters.some((voter) => voter.id === id))
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  if (kept.length + spare.length > 0) return [...kept, ...spare.slice(0, 1)];
  throw new RumeurError('INVALID_STATE', `${target.name} is the last voter of bucket '${group.name}'`, {
    hint: 'first connect another permanent peer that stores this bucket on disk',
  });
}

async function syncWithLeader(group: ConsensusBucket): Promise<void> {
  await group.propose({ do: 'read', keys: [] }, MAX_WAIT_MS);
  await group.whenReadable(() => undefined, MAX_WAIT_MS);
}

async function handOverAll(
  { engine, consensus, state }: DecommissionDependencies,
  self: NamedPeer,
): Promise<void> {
  // A replica that restarted after a disk failure would acknowledge its own writes again.
  engine.enqueue({ kind: 'retire' });
  // This peer must stay until the remaining voters have a leader, because they may need its vote to elect one.
  for (const group of consensus.buckets.values()) {
    if (group.state.leadership.voters.length > 0) await syncWithLeader(group);
    if (isVoter(group, self)) throw createVoterChangeError(group);
  }
  await handOver(engine, 'linked', MAX_WAIT_MS);
  await state.enter('handed-over');
}

async function evictSelf({ engine, cluster, state, admissions }: DecommissionDependencies): Promise<void> {
  const evictsKey = admissions?.isShared(cluster.getPeers()) === false;
  state.eviction ??= Promise.all([
    engine.request({ kind: 'evictSelf', evictsKey }),
    evictsKey && admissions.evictOwnKey(),
  ]).then(() => state.enter('done'));
  await waitAtMost(state.eviction, MAX_WAIT_MS).catch((error: unknown) => {
    state.eviction = undefined;
    throw error;
  });
  if (state.stage !== 'done')
    throw new RumeurError('TIMEOUT', 'no other peer has confirmed the eviction', {
      hint: 'the writes were handed over: stop this peer, and run `rumeur <config> decommission <name>` at another peer',
    });
}

function describeLoss(engine: Engine, { id, name }: NamedPeer): string {
  const { behind = 0, asOf } = engine.inspector.replication().peers.find((peer) => peer.id === id) ?? {};
  const since = asOf ? ` Its last known state is from ${new Date(asOf.at).toISOString()}.` : '';
  return (
    `${name} is unreachable and cannot hand over its writes. Writes that reached no other peer are lost.` +
    `${since} It is known to have ${behind} writes that this peer lacks.`
  );
}

const createVoterChangeError = ({ name }: ConsensusBucket): RumeurError =>
  new RumeurError('CONFIG_CHANGE_IN_PROGRESS', `the voters of '${name}' are changing`);

const createTemporaryError = ({ name }: NamedPeer): RumeurError =>
  new RumeurError('INVALID_STATE', `${name} is temporary, so it is not a member`, {
    hint: 'stop the peer; it then hands over its writes',
  });
