/**
 * Decommissions this peer, or an unreachable peer. Each call takes a survey, derives the remaining steps from
 * it and performs the first of them, so the caller can repeat the call after any interruption. All checks are
 * part of the planning, so a dry run fails whenever the command would be refused.
 */
import type { Config } from '../../config/config.ts';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import type { DecommissionProgress } from '../../contract/schemas/lock-and-admin-replies.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { listStoredNames } from '../../model/placement/stored-names.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { ClusterService } from '../cluster/cluster-service.ts';
import type { Admissions } from '../cluster/admissions.ts';
import type { NamedPeer, Survey } from '../cluster/survey.ts';
import type { Caller } from '../define-operation.ts';
import {
  checkCopiesOfDeadPeer,
  checkMajority,
  checkOtherRoutes,
  checkOwnCopies,
  checkRecordsKnown,
  checkShardCanMove,
  isShard,
} from './decommission-checks.ts';
import type { DecommissionState } from './decommission-state.ts';
import { type DecommissionStep, MAX_STEP_WAIT_MS } from './decommission-step.ts';
import { releaseWriterIds } from './release-writer-ids.ts';
import { handOver } from './handover.ts';
import { planVoterChanges } from './voter-changes.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';

const POLL_MS = 50;
const EVICT_STEP = 'evict it from the cluster';

interface DecommissionDependencies {
  readonly engine: Engine;
  readonly cluster: ClusterService;
  /** A caller without limits, for the calls to holders. */
  readonly caller: Caller<'engine'>;
  readonly state: DecommissionState;
  readonly config: Pick<Config, 'name' | 'temporary' | 'gossip'>;
  /** Absent if security is off. */
  readonly admissions: Admissions | undefined;
}

interface DecommissionPlan extends NamedPeer {
  readonly steps: readonly DecommissionStep[];
  readonly warning?: string;
}

/**
 * @param peer the name, id, address or fingerprint of the peer to decommission
 * @throws RumeurError `NOT_FOUND`; `INVALID_STATE` if the peer cannot be decommissioned. After any other error,
 *   the call may be repeated.
 */
export async function decommission(
  dependencies: DecommissionDependencies,
  peer: string,
  isDryRun: boolean,
): Promise<DecommissionProgress> {
  const resolved = dependencies.cluster.resolvePeer(peer);
  const isSelf = resolved === dependencies.engine.peerId;
  const planning = isSelf ? planRetirement(dependencies) : planRemoval(dependencies, resolved);
  const { steps, ...progress } = await planning;
  const remaining = steps.map(({ description }) => description);
  const [next] = steps;
  if (isDryRun || !next) return { ...progress, remaining };
  await next.run();
  return { ...progress, performed: next.description, remaining: remaining.slice(1) };
}

async function planRetirement(dependencies: DecommissionDependencies): Promise<DecommissionPlan> {
  const { engine, cluster, caller, state, config } = dependencies;
  const self = { id: engine.peerId, name: config.name };
  if (config.temporary) throw createTemporaryError(self);
  if (state.stage === 'done') return { ...self, steps: [] };
  const evict = { description: EVICT_STEP, run: () => evictSelf(dependencies) };
  if (state.stage === 'handed-over') return { ...self, steps: [evict] };

  const survey = await cluster.survey();
  const steps = planShardMoves(engine, survey, self);
  const voterChanges = await planVoterChanges({ caller, survey, target: self });
  if (state.stage === undefined) {
    checkOwnCopies(engine, survey, self);
    // With discovery, the other peers replace the links of this one.
    if (!config.gossip.discovery) checkOtherRoutes(survey, self);
    steps.push({ description: 'drain its clients and refuse writes', run: () => state.enter('draining') });
  }
  const handover = { description: 'hand over its writes', run: () => handOverAll(dependencies) };
  return { ...self, steps: [...steps, ...voterChanges, handover, evict] };
}

/** The peer stays in service while its shards move, so that a shard with one replica stays available. */
function planShardMoves(engine: Engine, survey: Survey, self: NamedPeer): DecommissionStep[] {
  const shards = listOwnShards(engine);
  if (shards.length === 0) return [];
  for (const stored of shards) checkShardCanMove(engine, survey, self, stored);
  return [{ description: 'move its shards to other peers', run: () => moveShards(engine, self) }];
}

/** Lists the shards that this peer holds, or is about to fetch. */
function listOwnShards({ placement }: Engine): BucketName[] {
  const storedNames = placement.catalog.list().flatMap(listStoredNames);
  const shards = storedNames.filter(isShard);
  return shards.filter(
    (stored) => placement.getCopyState(stored) !== undefined || placement.wantsCopy(stored),
  );
}

async function moveShards(engine: Engine, { name }: NamedPeer): Promise<void> {
  engine.enqueue({ kind: 'vacate' });
  await pollUntil(() => listOwnShards(engine).length === 0, {
    intervalMs: POLL_MS,
    timeoutMs: MAX_STEP_WAIT_MS,
  });
  const count = listOwnShards(engine).length;
  if (count === 0) return;
  const noun = count === 1 ? 'shard' : 'shards';
  throw new RumeurError('CATCHING_UP', `${name} still holds ${count} ${noun}`, {
    hint: 'repeat the command. A shard moves only while all its new holders run; `bucket show` lists them. To cancel, restart this peer',
  });
}

async function planRemoval(
  { engine, cluster, caller }: DecommissionDependencies,
  resolved: string,
): Promise<DecommissionPlan> {
  const { removal } = cluster;
  const found = removal.identify(resolved);
  const { id, name, row } = found;
  if (id === undefined) {
    throw new RumeurError(
      'INVALID_STATE',
      `${name} was admitted, but has never announced itself as a member`,
      {
        hint: `evict its key with \`rumeur <config> removePeer --evict -- ${resolved}\``,
      },
    );
  }
  const target = { id, name };
  if (row?.temporary) throw createTemporaryError(target);

  const survey = await cluster.survey();
  // An evicted peer may still be a voter.
  if (removal.isRemoved(found)) {
    return { ...target, steps: await planVoterChanges({ caller, survey, target }) };
  }
  const isLinked = Boolean(row?.direction);
  const isRunning = survey.hasResponded(id) || isLinked || row?.state === 'alive';
  if (isRunning) {
    // Only a link authenticates the address at which the caller continues.
    await cluster.dialOnDemand(id);
    throw new RumeurError('INVALID_STATE', `${name} is running, so it must hand over its own writes`, {
      hint: `run \`rumeur <its config> decommission\` at ${name}`,
      details: {
        id,
        url: row?.url ?? null,
        authenticatedUrl: (row && engine.inspector.findAuthenticatedUrl(row)) ?? null,
      },
    });
  }
  checkMajority(survey, target);
  checkRecordsKnown(survey, target, removal.listUnsynced(found, survey));
  checkCopiesOfDeadPeer(engine, survey, target);
  const voterChanges = await planVoterChanges({ caller, survey, target });
  const evict = { description: EVICT_STEP, run: () => removal.remove(found) };
  return { ...target, steps: [...voterChanges, evict], warning: describeLoss(engine, target) };
}

async function handOverAll({ engine, state }: DecommissionDependencies): Promise<void> {
  // A replica that restarted after a disk failure would acknowledge its own writes again.
  engine.enqueue({ kind: 'retire' });
  await handOver(engine, { members: 'linked', withinMs: MAX_STEP_WAIT_MS });
  await state.enter('handed-over');
}

/** Bans the id of this peer, and evicts its key unless another peer uses that key. */
async function announceEviction({
  engine,
  cluster,
  state,
  admissions,
}: DecommissionDependencies): Promise<void> {
  // The neighbours accept nothing from this peer after its eviction.
  await releaseWriterIds(engine, true);
  const evictsKey =
    admissions !== undefined && !cluster.removal.isKeyShared(admissions.ownKey, engine.peerId);
  const evictions: Promise<unknown>[] = [engine.request({ kind: 'evictSelf', evictsKey })];
  if (evictsKey) evictions.push(admissions.evict(admissions.ownKey));
  await Promise.all(evictions);
  await state.enter('done');
}

async function evictSelf(dependencies: DecommissionDependencies): Promise<void> {
  const { state } = dependencies;
  state.eviction ??= announceEviction(dependencies);
  await waitAtMost(state.eviction, MAX_STEP_WAIT_MS).catch((error: unknown) => {
    state.eviction = undefined;
    throw error;
  });
  if (state.stage !== 'done') {
    throw new RumeurError('TIMEOUT', 'no other peer has confirmed the eviction', {
      hint: 'the writes were handed over: stop this peer, and at another peer run `rumeur <its config> decommission <name>`',
    });
  }
}

function describeLoss(engine: Engine, { id, name }: NamedPeer): string {
  const { peers } = engine.inspector.replication();
  const lag = peers.find((peer) => peer.id === id);
  const { behind = 0, asOf } = lag ?? {};
  const since = asOf ? ` Its last known state is from ${new Date(asOf.at).toISOString()}.` : '';
  return (
    `${name} is unreachable and cannot hand over its writes. Writes that reached no other peer are lost.` +
    `${since} It is known to have ${behind} writes that this peer lacks.`
  );
}

const createTemporaryError = ({ name }: NamedPeer): RumeurError =>
  new RumeurError('INVALID_STATE', `${name} is temporary, so it is not a member`, {
    hint: 'stop the peer; it then hands over its writes',
  });
