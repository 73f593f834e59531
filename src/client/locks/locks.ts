import { RumeurError } from '../../model/base/errors.js';
import type { LockInfo } from '../../model/consensus/proposal.js';
import { signalIn } from '../abort.js';
import type { Gate } from '../call-guard.js';
import { describe } from '../../contract/json.js';
import { checkOptions, NO_OPTIONS } from '../peer-input.js';
import type { Services } from '../../services/services.js';
import { parseLockIdentifier } from '../../services/consensus/bucket-locks.js';
import { Holder } from './lock-session.js';
import type { LeaderOption, Lock, LockOptions, LockState } from '../../contract/types/locks.js';

/** Locks over the whole cluster, in the shape of the Web Locks API. They live in a bucket with a leader, and work at any peer. */
export class PeerLocks {
  readonly #service: Services;
  readonly #gate: Gate;

  /** @internal */
  constructor(service: Services, gate: Gate) {
    this.#service = service;
    this.#gate = gate;
  }

  /**
   * Waits for a lock, also while there is no leader, holds it until the callback has ended, and resolves or fails as that does.
   * Whoever has waited longest is next. The callback is not stopped when the lock is lost: see `Lock` for what is promised.
   *
   * ```ts
   * await peer.locks.request('backup', ({ fencingToken, signal }) => upload({ fencingToken, signal }));
   * ```
   * @param name 1 to 256 bytes
   * @throws `LOCKED` after `timeoutMs`; `ARGUMENT_INVALID`; `UNSUPPORTED_BY_POLICY` without a leader bucket; `LOCK_LOST` if
   * `ttlMs` ends before the grant arrives; `NOT_LEADER` or `OUTCOME_UNKNOWN` if the wait is limited and no leader
   * answers in time
   */
  request<T>(name: string, callback: (lock: Lock) => T | PromiseLike<T>): Promise<T>;
  request<T>(
    name: string,
    options: LockOptions & { readonly ifAvailable?: false },
    callback: (lock: Lock) => T | PromiseLike<T>,
  ): Promise<T>;
  request<T>(
    name: string,
    options: LockOptions,
    callback: (lock: Lock | null) => T | PromiseLike<T>,
  ): Promise<T>;
  async request(name: string, ...rest: readonly unknown[]): Promise<unknown> {
    const [options = {}, callback] = (rest.length < 2 ? [undefined, ...rest] : rest) as [
      LockOptions?,
      unknown?,
    ];
    this.#gate.check();
    checkOptions(options, ['bucket', 'mode', 'ifAvailable', 'ttlMs', 'timeoutMs']);
    signalIn(options);
    if (typeof callback !== 'function')
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `a lock is held for a function, not for ${describe(callback)}`,
      );
    const holder = new Holder(
      this.#service.consensus.bucket(options.bucket).locks,
      parseLockIdentifier(name, 'name'),
      options,
    );
    const forget = this.#gate.whenShut(() => holder.shut());
    return holder.hold(callback as (lock: Lock | null) => unknown).finally(forget);
  }

  /**
   * Releases a lock for all of its holders. The next waiter gets it at once, with a higher fencing token. A
   * former holder notices at its next renewal, within a third of its TTL; until then both may act.
   * @returns the former holders; empty if the lock was not held
   * @throws `ARGUMENT_INVALID`, `UNSUPPORTED_BY_POLICY`, `NOT_LEADER`; after `OUTCOME_UNKNOWN`, call `query` before trying again
   */
  forceUnlock(name: string, options: LeaderOption = NO_OPTIONS): Promise<readonly LockInfo[]> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['bucket']);
      return this.#service.consensus
        .bucket(options.bucket)
        .locks.forceUnlock(parseLockIdentifier(name, 'name'));
    });
  }

  /** Who holds which lock, and who waits. @throws `UNSUPPORTED_BY_POLICY`, `NOT_LEADER`, `TIMEOUT` */
  query(options: LeaderOption = NO_OPTIONS): Promise<LockState> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['bucket']);
      return this.#service.consensus.bucket(options.bucket).locks.query();
    });
  }
}
