import { RumeurError } from '../../model/base/errors.js';
import type { BucketName } from '../../model/base/ids.js';
import type { LeaderCommand, CommandResult } from '../../model/consensus/proposal.js';
import type { Leadership, QuorumRecoveryResult, Role } from '../../model/consensus/leadership.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import { BucketLocks } from './bucket-locks.js';
import type { ConsensusState, Engine } from '../../runtime/engine.js';

const READ_BARRIER: LeaderCommand = { do: 'read' };

/** One leader bucket: its role, proposals and read barriers. It stays valid across incarnations. */
export class ConsensusBucket {
  readonly name: BucketName;
  /** The default timeout of a request, in milliseconds. It covers several elections. */
  readonly defaultTimeoutMs: number;
  readonly locks: BucketLocks;
  readonly #engine: Engine;
  readonly #state: ConsensusState;

  constructor(name: BucketName, engine: Engine, peerName: string, defaultTimeoutMs: number) {
    this.name = name;
    this.#engine = engine;
    this.#state = engine.consensusState(name);
    this.defaultTimeoutMs = defaultTimeoutMs;
    this.locks = new BucketLocks(this, peerName);
  }

  get isClosed(): boolean {
    return this.#engine.closedError !== undefined;
  }

  get role(): Role {
    return this.#state.role;
  }

  get leaderName(): string | undefined {
    return this.#state.leaderName;
  }

  get leadership(): Leadership {
    return this.#state.leadership;
  }

  /** @throws `NOT_LEADER`, `OVERLOADED`, `TIMEOUT`: nothing was done; `OUTCOME_UNKNOWN`: it may still commit */
  async propose(command: LeaderCommand, timeoutMs = this.defaultTimeoutMs): Promise<CommandResult> {
    return (await this.#engine.propose(this.name, command, timeoutMs)).result;
  }

  /** Resolves when reads at this peer include every write that the leader has acknowledged so far. */
  readBarrier(): Promise<unknown> {
    return this.propose(READ_BARRIER);
  }

  /** Makes this peer the only voter. @throws `INVALID_STATE` while a majority is reachable, `CATCHING_UP` */
  async recoverQuorum(): Promise<QuorumRecoveryResult> {
    return (await this.#engine.request({ kind: 'recoverQuorum', bucket: this.name })).result;
  }

  /** Why the bucket must not be read in this turn. See the rule on consistent reads in docs/internals/consensus.md. */
  get readError(): RumeurError | undefined {
    return (
      this.#engine.state.error ?? (this.#state.isConsistent ? undefined : createCatchingUpError(this.name))
    );
  }

  /** Runs `read` when the bucket is consistent, which is usually at once. @throws `CATCHING_UP` */
  whenReadable<T>(read: () => MaybePromise<T>, timeoutMs = this.defaultTimeoutMs): MaybePromise<T> {
    const error = this.#engine.state.error;
    if (error) throw error;
    return this.#state.isReadable ? read() : this.#readAfterCatchUp(read, performance.now() + timeoutMs);
  }

  async #readAfterCatchUp<T>(read: () => MaybePromise<T>, deadline: number): Promise<T> {
    for (;;) {
      await this.#engine.request({
        kind: 'catchUp',
        bucket: this.name,
        withinMs: deadline - performance.now(),
      });
      // The loop may have taken in half of the next transaction since it replied.
      const { readError } = this;
      if (!readError) return read();
      if (performance.now() >= deadline) throw readError;
    }
  }
}

const createCatchingUpError = (bucket: string): RumeurError =>
  new RumeurError('CATCHING_UP', `this peer would show some writes of '${bucket}' without those before`, {
    hint: 'try again, with a new snapshot if it is one, or ask another peer',
  });
