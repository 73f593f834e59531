import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Database } from '../../contract/database.js';
import {
  addRows,
  ALL_WRITERS,
  parseSession,
  type SessionRow,
  toToken,
} from '../../model/base/session-token.js';
import type { RumeurSinkOptions } from '../../contract/connectors/sink-options.js';

const MAX_BARRIER_ID = 2 ** 40;
const RETRY_MS = 1_000;

/**
 * A read barrier for an `lww` bucket of the target cluster. It passes once the connected peer has every write
 * that the bucket had when the barrier was created.
 *
 * The barrier is a row in a session token that refers to all writers. A read with that token succeeds only
 * after every peer of the target has responded.
 *
 * Call `wait` in the background, and `applyTo` before reading.
 */
export class TargetBarrier {
  readonly #row: SessionRow;
  #state: 'waiting' | 'passed' | 'applied' = 'waiting';

  /** @param bucket the name without an id */
  constructor(bucket: string) {
    const id = randomInt(1, MAX_BARRIER_ID);
    // In a row for all writers, `seqs` holds the id of the barrier instead of sequence numbers.
    this.#row = { bucket: `${bucket}@*`, writerId: ALL_WRITERS, seqs: [id, id] };
  }

  get isWaiting(): boolean {
    return this.#state === 'waiting';
  }

  /** Resolves when the barrier has passed, or the signal is aborted. It delays no call of `db`. */
  async wait(db: Database, { bucket, keyPrefix }: RumeurSinkOptions, signal: AbortSignal): Promise<void> {
    const probe = this.#extendSession(db);
    while (this.isWaiting && !signal.aborted) {
      try {
        // A scan reads every shard.
        await probe.keys({ bucket, prefix: keyPrefix, limit: 1, signal }).toArray();
        this.#state = 'passed';
      } catch {
        // The runner logs that the sink is behind. Any other fault of the target also fails the writes.
        await sleep(RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
  }

  /**
   * Returns the session to use in place of `db`, which must have no running call. Once the barrier has passed,
   * the session includes it, so that it also holds at another peer.
   */
  applyTo(db: Database): Database {
    if (this.#state !== 'passed') return db;
    this.#state = 'applied';
    return this.#extendSession(db);
  }

  #extendSession(db: Database): Database {
    const current = parseSession(db.sessionToken());
    const extended = addRows(current, [this.#row]);
    return db.session(toToken(extended));
  }
}
