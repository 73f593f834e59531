import { RumeurError } from '../../model/base/errors.js';
import type { WriterId } from '../../model/base/ids.js';
import { type Entry, sealEntry } from '../../model/entry.js';
import { highest, NO_INTERVALS, prefix } from '../../model/base/intervals.js';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.js';
import { toIndexStamp } from '../../model/policies/leader.js';
import type { BootstrapConfig, Voter } from '../../protocol/raft-bootstrap-config.js';
import { collectEntries, buildFrames } from '../../protocol/frame/frame-builder.js';
import { MAX_RECOVERIES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link-state.js';
import type { RequestVote } from '../../protocol/messages.js';
import { activeLinks } from '../core/replica-core.js';
import { findMissingDots } from '../sync/remote-vectors.js';
import type { Turn } from '../core/turn.js';
import type { Bootstrapper } from './bootstrapper.js';
import type { GroupContext } from './group-context.js';
import { chooseBaseIndex, getBaseIndex, isMajority, listVoters } from './raft-log.js';
import { LEADER_KEY, VOTERS_KEY } from './system-keys.js';

/** How many election timeouts to wait for the other voters before treating them as lost. */
const LISTEN_TIMEOUTS = 3;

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
    const { log, peers } = this.#context;
    const error = this.#findError(hearsLeader);
    if (error) return turn.reply(this.request, error);
    const config = this.#buildNextConfig(turn);
    const kept = this.#listUncommitted(turn);
    const { writerId } = config;
    const base = getBaseIndex(config);
    const missing = listVoters(log.voterSets).flatMap((voter) =>
      peers.isConnected(voter) ? [] : voter.name,
    );
    const complete = log.hardState.bootstrapConfig ? log.isConsistent : base === 0;
    const result: QuorumRecoveryResult = {
      commitIndex: config.recoveries.at(-1)?.upTo ?? 0,
      uncommitted: kept.length,
      complete,
      missing,
    };
    if (this.#isDryRun) return turn.reply(this.request, { kind: 'quorumRecovered', result });
    const entries = kept.map(({ key, value, meta }, i) => {
      const seq = base + 1 + i;
      return sealEntry({ key, value, meta, writerId, seq, stamp: toIndexStamp(seq, i === kept.length - 1) });
    });
    bootstrapper.bootstrap(turn, config, buildFrames(log.bucket.name, entries));
    log.whenDurable(turn, (later) => later.reply(this.request, { kind: 'quorumRecovered', result }));
  }

  /**
   * Builds the new bootstrap config. Log indexes under the new config start above the indexes of all stored
   * writes, even if the old config was lost.
   */
  #buildNextConfig(turn: Turn): BootstrapConfig {
    const { core, log, peers } = this.#context;
    const previous = log.hardState.bootstrapConfig;
    const [[stored, covered] = [undefined, NO_INTERVALS]] = log.bucket.vector.entries();
    const writerId = previous?.writerId ?? stored ?? (core.random.id() as WriterId);
    const recoveries = [...(previous?.recoveries ?? [])];
    const config = { writerId, recoveries, voters: [peers.toVoter(core.self.peer) as Voter] };
    if (core.generation) {
      recoveries.push({ id: core.random.id(), upTo: prefix(covered) });
      return { ...config, baseIndex: chooseBaseIndex(turn, Math.max(highest(covered), log.baseIndex)) };
    }
    while (recoveries.length === previous?.recoveries.length || getBaseIndex(config) < highest(covered)) {
      recoveries.push({ id: core.random.id(), upTo: prefix(covered) });
    }
    return config;
  }

  /**
   * Returns the uncommitted entries that the recovery must keep, because the old leader may have acknowledged
   * them to clients. Entries that later writes have superseded are left out.
   */
  #listUncommitted(turn: Turn): Entry[] {
    const {
      bucket,
      uncommitted,
      lastLeader: leaderRecord,
      hardState,
      isBehindGcWatermark,
    } = this.#context.log;
    if (isBehindGcWatermark || (leaderRecord?.term ?? 0) > hardState.logTerm) return [];
    return collectEntries(uncommitted)
      .filter(
        (entry) => !bucket.vector.covers(entry) && entry.seq > (turn.get(bucket, entry.key)[0]?.seq ?? 0),
      )
      .filter(({ key }) => key !== VOTERS_KEY && key !== LEADER_KEY);
  }

  #findError(hearsLeader: boolean): RumeurError | undefined {
    const { core, log, peers } = this.#context;
    const { bucket, voterSets, hardState } = log;
    if (core.options.temporary) {
      return createStateError('a temporary peer cannot be a voter', 'run the recovery at a permanent peer');
    }
    // The first election must be unanimous. Later elections need only a majority.
    const canElect =
      log.lastIndex <= log.baseIndex
        ? log.voters.every(peers.isConnected)
        : isMajority(voterSets, peers.isConnected);
    if (hearsLeader || (hardState.bootstrapConfig && canElect)) {
      return createStateError(
        `a majority of the voters of '${bucket.name}' is reachable, so no recovery is needed`,
        `run \`rumeur <config> voters ${bucket.name} <peer>...\` instead; it changes the voters without losing writes`,
      );
    }
    if (this.#newerVoter !== undefined) {
      return createStateError(
        `${this.#newerVoter} has more recent writes to '${bucket.name}' than this peer`,
        `run \`rumeur <config> voters ${bucket.name} --recover-quorum\` at that peer`,
      );
    }
    if (hardState.bootstrapConfig?.recoveries.length === MAX_RECOVERIES) {
      return createStateError(
        `'${bucket.name}' has reached the limit of ${MAX_RECOVERIES} quorum recoveries`,
        'export the bucket, and import it under another name',
      );
    }
    if (core.isRecovered && activeLinks(core).every((link) => findMissingDots(link, bucket).size === 0)) {
      return undefined;
    }
    return new RumeurError(
      'CATCHING_UP',
      `this peer is still fetching the writes of bucket '${bucket.name}'`,
      {
        hint: 'run `rumeur <config> wait --synced`, then try again',
      },
    );
  }
}

const createStateError = (message: string, hint: string): RumeurError =>
  new RumeurError('INVALID_STATE', message, { hint });
