import type { WriterId, PeerId } from '../../model/base/ids.ts';
import { highest } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { BootstrapConfig, Voter } from '../../protocol/bootstrap-config.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { VoterHello } from '../../protocol/messages.ts';
import { clearRemoteVector } from '../sync/remote-vectors.ts';
import type { Turn } from '../core/turn.ts';
import { getClockOffset } from '../core/clock-offset.ts';
import { checkHoldersMet, checkSeedsMet, checkNeighboursReady } from './bootstrap-checks.ts';
import { BootstrapPoll } from './bootstrap-poll.ts';
import type { GroupContext } from './group-context.ts';
import { chooseBaseIndex } from './raft-log.ts';
import { createRecovery, findConflict, formatGroupId, getBaseIndex } from './recoveries.ts';
import { LEADER_KEY } from './system-keys.ts';
import {
  countDeclaredVoters,
  countRestoredVoters,
  describeLinkedVoter,
  resolveVoterUrl,
  selectInitialHolder,
  selectListedVoters,
  selectVoters,
  sortVoters,
} from './voter-selection.ts';
import { formatBucketSetting, VOTERS_ADVICE } from '../../model/placement/bucket-hints.ts';
import { CONFIG_ID, parseStoredName, toUserName } from '../../model/placement/stored-names.ts';

/**
 * The allowed numbers of voters when the config lists none. In that case, this peer and its seed peers are
 * the voters.
 */
const DEFAULT_GROUP_SIZES = [3, 5];
/** The smallest group that survives the loss of a voter. */
const MIN_FAULT_TOLERANT_VOTERS = 3;

/**
 * Creates the bootstrap config of a consensus group, or adopts the config of another peer. Peers send their
 * config on each link before any bucket data. If a neighbour's config conflicts with the local one, this peer
 * stops replicating the bucket with that neighbour.
 */
export class Bootstrapper {
  /** Why the group is not bootstrapped yet. Shown in the status. */
  blockedReason = 'the peer has only just started';
  readonly poll: BootstrapPoll;
  readonly #context: GroupContext;
  readonly #onBootstrapped: (turn: Turn, isOwn: boolean) => void;
  /** The peer ids of the configured voters. Empty unless this peer is connected to all of them. */
  #proposedVoters: readonly PeerId[] = [];
  /**
   * True while a new bootstrap config is not yet on disk. The config must not be sent during that time.
   * Otherwise this peer could send the config, lose it in a crash, and then create a second, conflicting
   * config.
   */
  #isUnflushed = false;
  #isLeader = false;
  #awaitsSeed: boolean;
  #needsVoters = false;

  /**
   * @param onBootstrapped Called when the bootstrap config changes. If this peer created the config, the
   *   callback runs a second time, with `isOwn` set, once the config is on disk.
   */
  constructor(context: GroupContext, onBootstrapped: (turn: Turn, isOwn: boolean) => void) {
    this.#context = context;
    this.poll = new BootstrapPoll(context);
    this.#onBootstrapped = onBootstrapped;
    this.#awaitsSeed = !this.#isKnownToBeNew;
  }

  /** Whether `bucket create` or `bucket update --recover` has chosen one peer to start the bucket. */
  get #isKnownToBeNew(): boolean {
    return parseStoredName(this.#context.log.bucket.name).id !== CONFIG_ID && !this.#isRestored;
  }

  /** Whether the bucket continues from the backup of a rebuilt cluster. */
  get #isRestored(): boolean {
    const { core, log } = this.#context;
    if (!core.generation?.leaderBuckets.includes(log.bucket.name)) return false;
    return !this.#wasRecovered;
  }

  /** Whether `bucket update --recover` has started the bucket again since the rebuild. Its restored data is then lost. */
  get #wasRecovered(): boolean {
    const { core, log } = this.#context;
    const definition = core.placement.catalog.findOwner(log.bucket.name);
    // A backup adds `initialVoters`, and a recovery removes it.
    if (!definition || definition.epoch === 1 || definition.initialVoters) return false;
    if (definition.voters) return true;
    // Here a backup of release 0.1.0 adds none. Its initial holder, however, belongs to the lost cluster.
    const { initialHolder } = definition;
    return initialHolder === core.self.peer || core.members.get(initialHolder) !== undefined;
  }

  sendHello(turn: Turn, link: Link): void {
    const { bucket, voterId, hardState } = this.#context.log;
    if (!link.hello || !link.shared.has(bucket.name)) return;
    if (this.#isUnflushed) {
      // The hello must wait for the flush (rule "durable bootstrap"), and no write may overtake it. The link
      // can stay open only if the bucket is new, and therefore has no writes.
      const isNew = this.#context.options.initialHolder !== undefined && bucket.vector.size === 0;
      if (!isNew) turn.close(link, 'a leader bucket is being bootstrapped');
      return;
    }
    const awaitsSeed = this.#awaitsSeed && !hardState.bootstrapConfig;
    turn.send(link, {
      type: 'voterHello',
      bucket: bucket.name,
      voterId,
      proposedVoters: this.#proposedVoters,
      bootstrapConfig: hardState.bootstrapConfig,
      isLeader: this.#isLeader,
      ...(awaitsSeed && { awaitsSeed }),
    });
  }

  /**
   * Notifies the neighbours when this peer becomes the leader or steps down. Non-voters rely on this message,
   * because they receive no heartbeats.
   */
  announceRole(turn: Turn, isLeader: boolean): void {
    if (isLeader === this.#isLeader) return;
    this.#isLeader = isLeader;
    if (!this.#isUnflushed) this.#sendHelloToAll(turn);
  }

  /** Gives up this peer's vote for good, and sends the new voter id to the neighbours. */
  yieldVote(turn: Turn): void {
    this.#context.log.yieldVote(turn);
    this.#sendHelloToAll(turn);
  }

  #sendHelloToAll(turn: Turn): void {
    for (const link of this.#context.core.links.values()) this.sendHello(turn, link);
  }

  onHello(turn: Turn, link: Link, hello: VoterHello): void {
    const { log, peers } = this.#context;
    const local = log.hardState.bootstrapConfig;
    const remote = hello.bootstrapConfig;
    peers.add(link, hello);
    if (!remote) return;
    if (local) {
      if (formatGroupId(local) === formatGroupId(remote)) return;
      const conflict = findConflict(remote, local, highest(log.covered));
      if (conflict) {
        this.#refuse(turn, link, conflict);
        return;
      }
    }
    this.#adopt(turn, remote, []);
    this.#sendHelloToAll(turn);
  }

  #refuse(turn: Turn, link: Link, reason: string): void {
    const { bucket } = this.#context.log;
    this.#context.peers.remove(link);
    link.refused.set(bucket.name, reason);
    link.shared.delete(bucket.name);
    clearRemoteVector(link, bucket);
    const message = `bucket '${bucket.name}' is not replicated with ${link.hello?.name}: ${reason}`;
    turn.log('warn', 'group-id-mismatch', message, { peer: link.hello?.peer });
  }

  #adopt(turn: Turn, config: BootstrapConfig, uncommitted: readonly Frame[]): void {
    const { core, log } = this.#context;
    // Close all links, because messages still in flight were sent before the quorum recovery.
    if (log.hardState.bootstrapConfig) {
      for (const link of core.links.values()) turn.close(link, 'the quorum of a bucket was recovered');
    }
    log.saveHardState(turn, { bootstrapConfig: config, logTerm: 0 }, uncommitted);
    this.poll.cancel();
    this.#onBootstrapped(turn, false);
  }

  /** Starts the group under a new config. Every first start, rebuild and quorum recovery ends here. */
  bootstrap(turn: Turn, config: BootstrapConfig, uncommitted: readonly Frame[] = []): void {
    const { log } = this.#context;
    const tokenOffset = this.#chooseTokenOffset(turn, config);
    const baseIndex = getBaseIndex(config);
    // A repair may have purged values whose deletes never arrived. No feed can report those.
    const unknownDeletes = log.bucket.gcWatermark.minus(log.bucket.vector);
    if (unknownDeletes.size > 0) {
      turn.editRemovals(log.bucket).addForgotten({ dots: unknownDeletes, expiredUpTo: 0 });
    }
    if (baseIndex > 0) turn.cover(log.bucket, config.writerId, [1, baseIndex]);
    if (config.baseIndex !== undefined && !log.hardState.bootstrapConfig) {
      // The lost cluster may have used any skipped index. The watermark expires its feed cursors.
      const skipped = new VersionVector([[config.writerId, [1, config.baseIndex]]]);
      turn.raiseGcWatermark(log.bucket, skipped);
      turn.editRemovals(log.bucket).addForgotten({ dots: skipped, expiredUpTo: 0 });
    }
    this.#adopt(turn, { ...config, tokenOffset }, uncommitted);
    this.#isUnflushed = true;
    log.whenDurable(turn, (later) => {
      this.#isUnflushed = false;
      this.#sendHelloToAll(later);
      const names = config.voters.map(({ name }) => name).join(', ');
      later.log(
        'info',
        'bootstrapped',
        `bucket '${log.bucket.name}' is bootstrapped with the voters ${names}`,
      );
      this.#onBootstrapped(later, true);
    });
  }

  /**
   * Makes the fencing tokens continue at the current time in microseconds. An earlier bucket of this name may
   * have issued tokens, even if no peer has a record of it.
   */
  #chooseTokenOffset(turn: Turn, config: BootstrapConfig): number {
    const { core, log } = this.#context;
    const wall = Math.floor(turn.wall + getClockOffset(core, turn));
    const lastKnownIndex = Math.max(log.lastIndex, highest(log.covered));
    const baseToken = chooseBaseIndex({ wall }, log.toFencingToken(lastKnownIndex));
    return Math.max(0, baseToken - getBaseIndex(config));
  }

  /** Bootstraps the group if this peer is the first of the agreed voters, and no connected peer objects. */
  tryBootstrap(turn: Turn): void {
    this.#needsVoters = false;
    const voters = this.#agreeOnVoters(turn);
    if (typeof voters === 'string') {
      this.blockedReason = voters;
      this.poll.cancel();
      return;
    }
    const objection = this.#isKnownToBeNew ? undefined : this.poll.advance(turn);
    if (objection === undefined) this.bootstrap(turn, this.#buildConfig(turn, voters));
    else this.blockedReason = objection;
  }

  /** Returns the voters if all are connected and agree, and this peer is the first. Otherwise returns why not. */
  #agreeOnVoters(turn: Turn): Voter[] | string {
    const { core, peers } = this.#context;
    const unmetSeed = this.#isKnownToBeNew ? undefined : checkSeedsMet(this.#context, turn);
    const awaitsSeed = unmetSeed !== undefined;
    const voters = this.#proposeVoters(turn, unmetSeed);
    const proposedVoters = typeof voters === 'string' ? [] : voters.map(({ peer }) => peer);
    const hasNewProposal = proposedVoters.join() !== this.#proposedVoters.join();
    if (hasNewProposal || awaitsSeed !== this.#awaitsSeed) {
      this.#awaitsSeed = awaitsSeed;
      this.#proposedVoters = proposedVoters;
      this.#sendHelloToAll(turn);
    }
    if (typeof voters === 'string') return voters;
    // This peer has no hello from itself, so its own proposal is the fallback.
    const getProposedVoters = ({ peer }: Voter): readonly PeerId[] =>
      peers.getHello(peers.findLink(peer))?.proposedVoters ?? proposedVoters;
    const ownProposal = proposedVoters.toSorted().join();
    const dissenter = voters.find((voter) => getProposedVoters(voter).toSorted().join() !== ownProposal);
    if (dissenter) {
      return `${dissenter.name} is configured with different voters, or is not connected to all of them`;
    }
    // The first voter listed in the config bootstraps the group. If the peers' configs disagree on which
    // voter is first, the voters are sorted by name and the first one bootstraps the group.
    const isAgreed = voters.every((voter) => getProposedVoters(voter)[0] === proposedVoters[0]);
    const inOrder = isAgreed ? voters : sortVoters(voters);
    if (inOrder[0]?.peer === core.self.peer) return inOrder;
    return `waiting for ${inOrder[0]?.name} to bootstrap the bucket`;
  }

  /** Returns the voters or, if they are incomplete or the group may exist elsewhere, the reason to wait. */
  #proposeVoters(turn: Turn, unmetSeed: string | undefined): Voter[] | string {
    const voters = this.#resolveVoters(turn);
    if (typeof voters === 'string' || this.#isKnownToBeNew) return voters;
    return unmetSeed ?? checkHoldersMet(this.#context) ?? checkNeighboursReady(this.#context) ?? voters;
  }

  /** In a rebuilt cluster, the config continues the restored log, like the config of a quorum recovery. */
  #buildConfig(turn: Turn, voters: readonly Voter[]): BootstrapConfig {
    const { core, log } = this.#context;
    if (!core.generation) return { writerId: core.random.id() as WriterId, voters, recoveries: [] };
    const writerId = log.findStoredWriterId() ?? (core.random.id() as WriterId);
    const upTo = highest(log.bucket.vector.get(writerId));
    const baseIndex = chooseBaseIndex(turn, upTo);
    return { writerId, voters, recoveries: [createRecovery(core.random.id(), upTo, baseIndex)], baseIndex };
  }

  /** Returns the configured voters or, if they cannot be resolved yet, a string that gives the reason. */
  #resolveVoters(turn: Turn): Voter[] | string {
    const { core, options, log } = this.#context;
    if (core.options.temporary) return 'this peer is temporary, and waits for the voters';
    if (!core.isRecovered) return 'the store is recovering from corruption';
    const isRestored = this.#isRestored;
    if (isRestored && !this.#hasRestoredData()) {
      return 'this peer is still fetching the restored data';
    }
    if (this.#hasHadLeader()) {
      return (
        'the bootstrap config was lost when the store was corrupted; start or connect another peer that has the bucket. Only if none is left, ' +
        `run \`rumeur <config> voters ${toUserName(log.bucket.name)} --recover-quorum\``
      );
    }
    // The initial holder of a rebuilt bucket is lost, and several peers may have loaded the backup at the
    // same time.
    const restoredCount = isRestored ? countRestoredVoters(this.#context) : undefined;
    if (restoredCount !== undefined) return selectVoters(this.#context, turn, restoredCount);
    if (options.initialHolder) return this.#resolveUndeclaredVoters(turn, options.initialHolder);
    if (options.voterCount !== undefined) return selectVoters(this.#context, turn, options.voterCount);
    if (!options.hasExplicitVoters && core.options.usesDns) {
      return this.#requireVoters('because the peers are found through DNS', MIN_FAULT_TOLERANT_VOTERS);
    }
    this.#context.peers.selected = selectListedVoters(this.#context);
    return this.#resolveVoterUrls();
  }

  /** Returns the voters of a bucket that is not in the local config, or the reason to wait. */
  #resolveUndeclaredVoters(turn: Turn, initialHolder: PeerId): Voter[] | string {
    const soleVoter = selectInitialHolder(this.#context, initialHolder);
    if (typeof soleVoter !== 'string') return soleVoter;
    const declaredCount = countDeclaredVoters(this.#context);
    if (declaredCount !== undefined) return selectVoters(this.#context, turn, declaredCount);
    if (!this.#isRestored) return soleVoter;
    return this.#requireVoters('because the backup lacks their number', MIN_FAULT_TOLERANT_VOTERS);
  }

  /** A completely restored bucket has a GC watermark that equals its vector. */
  #hasRestoredData(): boolean {
    const { log } = this.#context;
    return log.bucket.gcWatermark.size > 0 && !log.isBehindGcWatermark;
  }

  /** Whether the store holds a write of a leader of this cluster. */
  #hasHadLeader(): boolean {
    const { core, log } = this.#context;
    if (log.bucket.vector.size === 0) return false;
    // A restored bucket has writes, but no leader record until its first election.
    if (this.#isRestored) return core.view.get(log.bucket.name, LEADER_KEY).length > 0;
    return true;
  }

  /** Returns the voters at the URLs of the config, or the reason to wait. */
  #resolveVoterUrls(): Voter[] | string {
    const { core, options, peers } = this.#context;
    const voters = new Map<PeerId, Voter>();
    if (!options.hasExplicitVoters) voters.set(core.self.peer, peers.toVoter(core.self.peer) as Voter);
    for (const url of options.initialVoters) {
      const peer = resolveVoterUrl(core, url);
      const voter = peer && peers.toVoter(peer);
      if (!voter) {
        const linkedReason = peer && describeLinkedVoter(this.#context, peer);
        return linkedReason ?? `all voters must be online to bootstrap, but ${url} is unreachable`;
      }
      if (peers.isTemporary(voter.peer)) return `${voter.name} is temporary, so it cannot be a voter`;
      if (options.hasExplicitVoters && voters.has(voter.peer)) {
        return `the config lists ${voter.name} as a voter twice`;
      }
      voters.set(voter.peer, voter);
    }
    if (options.hasExplicitVoters || DEFAULT_GROUP_SIZES.includes(voters.size)) return [...voters.values()];
    const suggested = voters.size < MIN_FAULT_TOLERANT_VOTERS ? 1 : MIN_FAULT_TOLERANT_VOTERS;
    return this.#requireVoters('unless this peer and its "peers" are 3 or 5 addresses in total', suggested);
  }

  /** Whether the config lacks `voters`, and no neighbour has sent an existing group. */
  get needsVoters(): boolean {
    if (this.#context.log.hardState.bootstrapConfig) return false;
    return this.#needsVoters;
  }

  /** Records that the config must set `voters`, and returns the reason to wait. */
  #requireVoters(condition: string, suggestedVoters: number): string {
    this.#needsVoters = true;
    const setting = formatBucketSetting(toUserName(this.#context.log.bucket.name), 'leader', suggestedVoters);
    return `the config must set "voters", ${condition}: write ${setting}. ${VOTERS_ADVICE}`;
  }
}
