import type { BucketName } from '../../model/base/ids.js';
import { type Cell, isLive } from '../../model/cell.js';
import { RECORD_PREFIX, RECORD_TTL_MS } from '../../model/idempotency.js';
import { getExpiry } from '../../model/ttl.js';
import { FrameEntry } from '../../protocol/frame/frame.js';
import { getClockOffset } from '../core/clock-offset.js';
import type { ReplicaCore } from '../core/core.js';
import type { Turn } from '../core/turn.js';

const MAX_DELETES_PER_TURN = 1_000;
/** Deadlines are rounded up to this many milliseconds, so that one commit deletes many records. */
const DEADLINE_STEP_MS = 1_000;

/**
 * Keeps the idempotency table equal to the records in the store, and deletes expired records.
 *
 * Unlike a tombstone, a record supersedes no user data. So each peer deletes it without waiting for other
 * members and without raising the floor, and a member that is down does not make the table grow.
 */
export class RecordRetention {
  readonly #core: ReplicaCore;
  #isLoaded = false;

  constructor(core: ReplicaCore) {
    this.#core = core;
    core.tables.register('idempotency_bytes', core.options.idempotencyBytes, () => core.idempotency.bytes);
  }

  /** Indexes the records that the store held when it was opened. Only the first call has an effect. */
  load(turn: Turn): void {
    if (this.#isLoaded) return;
    this.#isLoaded = true;
    const { buckets, view } = this.#core;
    for (const name of buckets.keys())
      for (const cell of view.cells(name, { prefix: RECORD_PREFIX }))
        this.update(turn, name, cell[0]?.key ?? '', cell);
  }

  /** Updates the table after the cell of a record has changed. */
  update(turn: Turn, bucket: BucketName, key: string, [entry]: Cell): void {
    const { idempotency, options } = this.#core;
    // A record without an expiry is forged. It counts in the state hash, so this peer must not delete it.
    if (!entry || isLive(entry)) return idempotency.remove(bucket, key);
    const now = turn.wall + getClockOffset(this.#core, turn);
    // The writer's clock may be behind. Later jumps of the wall clock do not move the deadline.
    const leftMs = Math.min(getExpiry(entry) + options.maxClockDriftMs - now, RECORD_TTL_MS);
    const deleteAt = Math.ceil((turn.now + leftMs) / DEADLINE_STEP_MS) * DEADLINE_STEP_MS;
    // At a start, this saves one read from the disk for each record.
    const bytes = entry instanceof FrameEntry ? entry.valueBytes : (entry.value?.length ?? 0);
    idempotency.add(bucket, key, bytes, deleteAt);
  }

  deleteExpired(turn: Turn): void {
    const { buckets, idempotency } = this.#core;
    for (let i = 0; i < MAX_DELETES_PER_TURN; i++) {
      const record = idempotency.takeExpired(turn.now);
      const bucket = record && buckets.get(record.bucket);
      if (!record || !bucket) return;
      for (const entry of turn.get(bucket, record.key)) turn.remove(bucket, entry);
    }
  }
}
