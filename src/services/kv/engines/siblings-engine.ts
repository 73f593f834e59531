import type { Soon } from '../../../contract/maybe-promise.js';
import type { WriteResult } from '../../../contract/types/rows.js';
import type { Cell } from '../../../model/cell.js';
import type { WriteOp } from '../../../model/write-op.js';
import type { Bucket } from '../../../replica/core/bucket.js';
import type { Engine } from '../../../runtime/engine.js';
import { waitForContexts } from '../writes/context-wait.js';
import { SiblingLimiter } from '../writes/sibling-limit.js';
import type { BucketEngine, KvDependencies } from './bucket-engine.js';

/**
 * The engine of a gossip bucket that keeps concurrent values. It limits the siblings of a key, and delays a
 * write until the writes that its context names have arrived.
 */
export class SiblingsEngine implements BucketEngine {
  readonly #bucket: Bucket;
  readonly #gossip: BucketEngine;
  readonly #engine: Engine;
  readonly #readCell: (key: string) => Cell;
  readonly #limit: SiblingLimiter;

  constructor(bucket: Bucket, gossip: BucketEngine, { engine, reads, limits }: KvDependencies) {
    this.#bucket = bucket;
    this.#gossip = gossip;
    this.#engine = engine;
    this.#readCell = (key) => reads.reader.cell(bucket, key);
    this.#limit = new SiblingLimiter(limits.siblings, (_bucket, key) => this.#readCell(key));
  }

  whenReadable<T>(read: () => Soon<T>): Soon<T> {
    return this.#gossip.whenReadable(read);
  }

  write(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const idempotencyKey = ops[0]?.idempotencyKey;
    // A retry writes nothing, so it needs no checks.
    const isRetry =
      idempotencyKey !== undefined && this.#engine.hasIdempotencyRecord(this.#bucket.name, idempotencyKey);
    return isRetry ? this.#gossip.write(ops) : this.#writeWithinLimit(ops);
  }

  async #writeWithinLimit(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const release = this.#limit.reserve(this.#bucket, ops);
    try {
      const arrival = waitForContexts(ops, (key) => [
        this.#engine.bucket(this.#bucket.name),
        this.#readCell(key),
      ]);
      if (arrival) await arrival;
      return await this.#gossip.write(ops);
    } finally {
      release();
    }
  }
}
