import { RumeurError } from '../../model/base/errors.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { type Entry, sealEntry } from '../../model/entry.ts';
import { highest, prefix } from '../../model/base/intervals.ts';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.ts';
import { toIndexStamp } from '../../model/policies/leader.ts';
import type { BootstrapConfig, Voter } from '../../protocol/bootstrap-config.ts';
import { collectEntries, buildFrames } from '../../protocol/frame/frame-builder.ts';
import { MAX_RECOVERIES } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { RequestVote } from '../../protocol/messages.ts';
import { activeLinks } from '../core/replica-core.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';
import type { Turn } from '../core/turn.ts';
import type { Bootstrapper } from './bootstrapper.ts';
import { canElect, type GroupContext } from './group-context.ts';
import { chooseBaseIndex, listVoters, type RaftLog, type VoterSets } from './raft-log.ts';
import { createRecovery, getBaseIndex, INDEXES_PER_EPOCH } from './recoveries.ts';
import { LEADER_KEY, VOTERS_KEY } from './system-keys.ts';

/** How many election timeouts to wait for the other voters before treating them as lost. */
const LISTEN_TIMEOUTS = 3;
/**
 * Base indexes count from the start of 2020. A voter of release 0.1.0 lists one recovery for each epoch below its
 * highest index, and an index that counts from 1970 would take it beyond `MAX_RECOVERIES`.
 */
const CLOCK_ORIGIN_MS = 1_577_836_800_000;

/**
 * Handles an operator's request to recover a bucket that has permanently lost a majority of its voters. The
 * recovery first waits for the other voters. If no majority responds in time, the bucket continues from the
 * local data, with this peer as its only voter.
 */
export class QuorumRecovery {
  readonly dueAt: number;
  readonly #context: GroupContext;
  readonly request: number;
  readonly #isDryRun: boolean;
  /** The name of a surviving voter whose log is more up to date. */
  #newerVoter: string | undefined;

  constructor(context: GroupContext, { now }: Turn, request: number, isDryRun: boolean) {
    this.#context = context;
    this.request = request;
    this.#isDryRun = isDryRun;
    this.dueAt = now + LISTEN_TIMEOUTS * context.options.electionTimeoutMs;
  }

  /**
   * Records whether another voter has a newer log. Surviving voters keep starting elections, and each vote
   * request shows how up to date the sender's log is.
   */
  onVoteRequest(link: Link, request: RequestVote): void {
    if (this.#context.log.compareLog(request) > 0) this.#newerVoter = link.hello?.name;
  }

  /**
   * Performs or rejects the recovery, and replies to the request.
   * @param hearsLeader Whether this peer is the leader or is in contact with one.
   */
  finish(turn: Turn, bootstrapper: Bootstrapper, hearsLeader: boolean): void {
    const { core, log, peers } = this.#context;
    const error = this.#findError(hearsLeader);
    if (error) {
      turn.reply(this.request, error);
      return;
    }
    const self = peers.toVoter(core.self.peer) as Voter;
    const config = buildNextConfig(this.#context, turn, [self]);
    const kept = listUncommitted(log, turn);
    const missing = listVoters(log.voterSets)
      .filter((voter) => !peers.isConnected(voter))
      .map(({ name }) => name);
    // Without a bootstrap config, only an empty store is known to be consistent.
    const complete = log.hardState.bootstrapConfig ? log.isConsistent : config.recoveries.length === 0;
    const result: QuorumRecoveryResult = {
      commitIndex: config.recoveries.at(-1)?.upTo ?? 0,
      uncommitted: kept.length,
      complete,
      missing,
    };
    if (this.#isDryRun) {
      turn.reply(this.request, { kind: 'quorumRecovered', result });
      return;
    }
    continueLog(this.#context, turn, bootstrapper, config);
    log.whenDurable(turn, (later) => later.reply(this.request, { kind: 'quorumRecovered', result }));
  }

  #findError(hearsLeader: boolean): RumeurError | undefined {
    const { core, log } = this.#context;
    const { bucket } = log;
    if (core.options.temporary) {
      return createStateError('a temporary peer cannot be a voter', 'run the recovery at a permanent peer');
    }
    if (hearsLeader || canElect(this.#context)) {
      return createStateError(
        `a majority of the voters of '${bucket.name}' is reachable, so no recovery is needed`,
        `run \`rumeur <config> voters ${bucket.name} <peer>...\` instead; it changes the voters without losing writes`,
      );
    }
    if (this.#newerVoter !== undefined) {
      return createStateError(
        `${this.#newerVoter} has more recent writes to '${bucket.name}' than this peer`,
        `run \`rumeur <its config> voters ${bucket.name} --recover-quorum\` at that peer`,
      );
    }
    const isSynced = activeLinks(core).every((link) => findMissingDots(link, bucket).size === 0);
    if (core.isRecovered && isSynced) return undefined;
    return new RumeurError(
      'CATCHING_UP',
      `this peer is still fetching the writes of bucket '${bucket.name}'`,
      {
        hint: 'run `rumeur <config> wait --synced`, then try again',
      },
    );
  }
}

/**
 * Recovers the quorum at the winner of a unanimous election among copied voters. It has the best log of all
 * voters, so the recovery loses nothing that any of them has.
 */
export function recoverCopies(
  context: GroupContext,
  turn: Turn,
  bootstrapper: Bootstrapper,
  voterSets: VoterSets,
): void {
  const { log } = context;
  // The only voter has committed whatever is on its disk, so those writes keep their versions.
  if (listVoters(voterSets).length === 1) {
    for (const frame of log.uncommitted) log.commit(turn, frame, []);
  }
  // The uncommitted entries are in this peer's log, so it must remain a voter.
  const voters = voterSets.findLast((list) => list.some(context.peers.isSelf)) as readonly Voter[];
  continueLog(context, turn, bootstrapper, buildNextConfig(context, turn, voters));
}

/** Starts the group under a new config, and gives the uncommitted entries the first indexes of that config. */
function continueLog(
  { log }: GroupContext,
  turn: Turn,
  bootstrapper: Bootstrapper,
  config: BootstrapConfig,
): void {
  const { writerId } = config;
  const base = getBaseIndex(config);
  const kept = listUncommitted(log, turn);
  const entries = kept.map(({ key, value, meta }, i) => {
    const seq = base + 1 + i;
    const isLast = i === kept.length - 1;
    return sealEntry({ key, value, meta, writerId, seq, stamp: toIndexStamp(seq, isLast) });
  });
  bootstrapper.bootstrap(turn, config, buildFrames(log.bucket.name, entries));
}

/**
 * Builds the config of a recovery. Its base index follows the clock, because the store may be an old copy that
 * lacks earlier recoveries.
 */
function buildNextConfig({ core, log }: GroupContext, turn: Turn, voters: readonly Voter[]): BootstrapConfig {
  const previous = log.hardState.bootstrapConfig;
  const stored = log.findStoredWriterId();
  const writerId = previous?.writerId ?? stored ?? (core.random.id() as WriterId);
  const isNewBucket = !previous && !stored && !core.generation;
  if (isNewBucket) return { writerId, voters, recoveries: [] };
  const covered = log.bucket.vector.get(writerId);
  const knownIndex = Math.max(highest(covered), log.baseIndex);
  // The indexes of a rebuilt cluster already count from 1970.
  const wall = core.generation ? turn.wall : turn.wall - CLOCK_ORIGIN_MS;
  // If the clock is not set, a whole epoch exceeds the number of lost writes.
  const baseIndex = Math.max(chooseBaseIndex({ wall }, knownIndex), INDEXES_PER_EPOCH);
  const recovery = createRecovery(core.random.id(), prefix(covered), baseIndex);
  const recoveries = [...(previous?.recoveries ?? []), recovery].slice(-MAX_RECOVERIES);
  return { writerId, voters, recoveries, baseIndex };
}

/**
 * Returns the uncommitted entries that the recovery must keep, because the old leader may have acknowledged
 * them to clients. Entries that later writes have superseded are left out.
 */
function listUncommitted(log: RaftLog, turn: Turn): Entry[] {
  const { bucket, uncommitted, lastLeader, hardState, isBehindGcWatermark } = log;
  // An old entry could bring back a key whose tombstone this peer has missed.
  if (isBehindGcWatermark) return [];
  // A later leader has either committed or discarded these entries.
  if (lastLeader && lastLeader.term > hardState.logTerm) return [];
  return collectEntries(uncommitted).filter((entry) => {
    // The recovery replaces the voters and the leader.
    if (entry.key === VOTERS_KEY || entry.key === LEADER_KEY) return false;
    if (bucket.vector.covers(entry)) return false;
    const [stored] = turn.get(bucket, entry.key);
    return !stored || entry.seq > stored.seq;
  });
}

const createStateError = (message: string, hint: string): RumeurError =>
  new RumeurError('INVALID_STATE', message, { hint });
