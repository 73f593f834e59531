import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { LeaderCommand, CommandResult } from '../../model/consensus/leader-command-types.ts';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { BucketLocks } from './bucket-locks.ts';
import type { ReadSet } from '../../model/base/key-range.ts';
import { SharedBarrier } from './shared-barrier.ts';
import type { ConsensusState, Engine } from '../../runtime/engine.ts';
import { findCopyError } from '../kv/reads/find-copy-error.ts';
import { createCatchingUpError } from '../../model/placement/not-serving-error.ts';

/**
 * Gives access to one leader bucket: this peer's Raft role, proposals and read barriers. The object stays
 * valid when the replica restarts inside the process.
 */
export class ConsensusBucket {
  readonly name: BucketName;
  /** The default timeout of a request, in milliseconds. It is long enough for several elections. */
  readonly defaultTimeoutMs: number;
  readonly locks: BucketLocks;
  readonly state: ConsensusState;
  readonly #engine: Engine;
  /** Resumes each call that waits for a leader, oldest first. */
  readonly #leaderWaits = new Set<() => void>();
  readonly #barrierOfAllKeys = new SharedBarrier((timeoutMs) => this.propose({ do: 'read' }, timeoutMs));
  readonly #barrierOfNoKey = new SharedBarrier((timeoutMs) => this.#catchUpWithLeader(timeoutMs));

  constructor(name: BucketName, engine: Engine, peerName: string, defaultTimeoutMs: number) {
    this.name = name;
    this.#engine = engine;
    this.state = engine.consensusState(name);
    this.defaultTimeoutMs = defaultTimeoutMs;
    this.locks = new BucketLocks(this, peerName);
  }

  /** Whether a retry at this peer is pointless, because the peer is closed or no longer serves the bucket. */
  get isClosed(): boolean {
    return this.#engine.closedError !== undefined || this.copyError !== undefined;
  }

  /** Set while this peer's copy does not serve. */
  get copyError(): RumeurError | undefined {
    return findCopyError(this.#engine, this.name);
  }

  /** Whether a call may skip `waitForLeader`. It must not overtake the calls that are still waiting. */
  get isLeaderReady(): boolean {
    return this.#leaderWaits.size === 0 && this.state.hasLeader;
  }

  /**
   * Limits the wait for a leader, without limiting the time that the following proposal has to commit.
   * @param waitMs it is capped at `defaultTimeoutMs`
   * @throws `NOT_LEADER`, or another error of a read
   */
  waitForLeader(waitMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#leaderWaits.add(resolve);
      void this.#findLeader(Math.min(waitMs, this.defaultTimeoutMs))
        .catch(reject)
        .finally(() => this.#leaderWaits.delete(resolve));
    });
  }

  async #findLeader(waitMs: number): Promise<void> {
    try {
      // A read changes nothing, dials a leader that is not a neighbour, and fails with the reason.
      await this.propose({ do: 'read', keys: [] }, waitMs);
    } catch (thrown) {
      // A leader may have appeared too late to answer the read.
      if (this.isClosed || !this.state.hasLeader) throw thrown;
    }
    for (const resume of this.#leaderWaits) resume();
    this.#leaderWaits.clear();
  }

  /**
   * @throws `NOT_LEADER`, `OVERLOADED` or `TIMEOUT` if the command had no effect; `OUTCOME_UNKNOWN` if it may
   *   still commit
   */
  async propose(command: LeaderCommand, timeoutMs = this.defaultTimeoutMs): Promise<CommandResult> {
    const { result } = await this.#engine.propose(this.name, command, timeoutMs);
    return result;
  }

  /**
   * Resolves when reads at this peer include every write that the leader has acknowledged so far.
   * Concurrent callers share a round trip.
   * @param readSet the keys whose prepared transactions must finish first. Default: all keys
   */
  readBarrier(readSet?: ReadSet, timeoutMs = this.defaultTimeoutMs): Promise<unknown> {
    if (!readSet) return this.#barrierOfAllKeys.join(timeoutMs);
    const deadline = performance.now() + timeoutMs;
    return this.#barrierOfNoKey.join(timeoutMs).then((hasPreparedWrites) => {
      // The shared request names no key, so that one locked key cannot delay the reads of the others.
      if (!hasPreparedWrites) return undefined;
      // A transaction unlocks all its keys at once, so the read can wait for one of them.
      const keys = this.state.findPreparedKeys(readSet);
      if (keys.length === 0) return undefined;
      const leftMs = Math.max(1, deadline - performance.now());
      return this.propose({ do: 'read', keys }, leftMs);
    });
  }

  /**
   * Reaches the leader's commit index, and returns whether a prepared transaction writes any key. A transaction
   * that was acknowledged before the call has either finished by that index, or has its prepare record there.
   */
  async #catchUpWithLeader(timeoutMs: number): Promise<boolean> {
    await this.propose({ do: 'read', keys: [] }, timeoutMs);
    return this.whenReadable(() => this.state.findPreparedKeys({ range: {} }).length > 0, timeoutMs);
  }

  /** Makes this peer the only voter. @throws `INVALID_STATE` while a majority is reachable, `CATCHING_UP` */
  async recoverQuorum(isDryRun: boolean): Promise<QuorumRecoveryResult> {
    const { result } = await this.#engine.request({ kind: 'recoverQuorum', bucket: this.name, isDryRun });
    return result;
  }

  /**
   * The error that prevents reading the bucket right now, if any (rule "gap-free reads" in
   * docs/internals/consensus.md).
   */
  get readError(): RumeurError | undefined {
    const { error } = this.#engine.state;
    if (error) return error;
    return this.state.isConsistent ? undefined : createCatchingUpError(this.name);
  }

  /** Runs `read` when the bucket is consistent, which is usually at once. @throws `CATCHING_UP` */
  whenReadable<T>(read: () => MaybePromise<T>, timeoutMs = this.defaultTimeoutMs): MaybePromise<T> {
    const error = this.#engine.state.error;
    if (error) throw error;
    return this.state.isReadable ? read() : this.#readAfterCatchUp(read, performance.now() + timeoutMs);
  }

  async #readAfterCatchUp<T>(read: () => MaybePromise<T>, deadline: number): Promise<T> {
    for (;;) {
      await this.#engine.request({
        kind: 'catchUp',
        bucket: this.name,
        withinMs: deadline - performance.now(),
      });
      // Check again that the bucket is readable, because the replica may have applied part of the next
      // transaction since it replied.
      const { readError } = this;
      if (!readError) return read();
      if (performance.now() >= deadline) throw readError;
    }
  }
}
