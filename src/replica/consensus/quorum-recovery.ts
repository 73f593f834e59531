import { RumeurError } from '../../model/base/errors.js';
import type { WriterId } from '../../model/base/ids.js';
import { type Entry, sealEntry } from '../../model/entry.js';
import { highest, NO_INTERVALS, prefix } from '../../model/base/intervals.js';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.js';
import { toIndexStamp } from '../../model/policies/leader.js';
import type { BootstrapConfig, Voter } from '../../protocol/bootstrap-config.js';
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
    if (error) {
      turn.reply(this.request, error);
      return;
    }
    const config = this.#buildNextConfig(turn);
    const kept = this.#listUncommitted(turn);
    const { writerId } = config;
    const base = getBaseIndex(config);
    const missing = listVoters(log.voterSets)
      .filter((voter) => !peers.isConnected(voter))
      .map(({ name }) => name);
    // Without a bootstrap config, only an empty store is known to be consistent.
    const complete = log.hardState.bootstrapConfig ? log.isConsistent : base === 0;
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
    const entries = kept.map(({ key, value, meta }, i) => {
      const seq = base + 1 + i;
      const isLast = i === kept.length - 1;
      return sealEntry({ key, value, meta, writerId, seq, stamp: toIndexStamp(seq, isLast) });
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
    const stored = log.findStoredWriterId();
    const covered = stored ? log.bucket.vector.get(stored) : NO_INTERVALS;
    const writerId = previous?.writerId ?? stored ?? (core.random.id() as WriterId);
    const config = {
      writerId,
      recoveries: [...(previous?.recoveries ?? [])],
      voters: [peers.toVoter(core.self.peer) as Voter],
    };
    const createRecovery = (): BootstrapConfig['recoveries'][number] => ({
      id: core.random.id(),
      upTo: prefix(covered),
    });
    if (core.generation) {
      config.recoveries.push(createRecovery());
      const highestUsed = Math.max(highest(covered), log.baseIndex);
      return { ...config, baseIndex: chooseBaseIndex(turn, highestUsed) };
    }
    if (previous) config.recoveries.push(createRecovery());
    // A lost config may have had several recoveries. Each recovery raises the base index.
    while (getBaseIndex(config) < highest(covered)) config.recoveries.push(createRecovery());
    return config;
  }

  /**
   * Returns the uncommitted entries that the recovery must keep, because the old leader may have acknowledged
   * them to clients. Entries that later writes have superseded are left out.
   */
  #listUncommitted(turn: Turn): Entry[] {
    const { bucket, uncommitted, lastLeader, hardState, isBehindGcWatermark } = this.#context.log;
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

  /** Whether the connected voters suffice to elect a leader. */
  #canElect(): boolean {
    const { log, peers } = this.#context;
    if (!log.hardState.bootstrapConfig) return false;
    // The first election must be unanimous.
    if (log.lastIndex <= log.baseIndex) return log.voters.every(peers.isConnected);
    return isMajority(log.voterSets, peers.isConnected);
  }

  #findError(hearsLeader: boolean): RumeurError | undefined {
    const { core, log } = this.#context;
    const { bucket, hardState } = log;
    if (core.options.temporary) {
      return createStateError('a temporary peer cannot be a voter', 'run the recovery at a permanent peer');
    }
    if (hearsLeader || this.#canElect()) {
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
    if (hardState.bootstrapConfig?.recoveries.length === MAX_RECOVERIES) {
      return createStateError(
        `'${bucket.name}' has reached the limit of ${MAX_RECOVERIES} quorum recoveries`,
        'export the bucket, and import it under another name',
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

const createStateError = (message: string, hint: string): RumeurError =>
  new RumeurError('INVALID_STATE', message, { hint });
