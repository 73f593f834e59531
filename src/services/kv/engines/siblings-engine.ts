import { incrementCount } from '../../../model/base/collections.ts';
import type { WriteResult } from '../../../contract/types/rows.ts';
import type { Cell } from '../../../model/cell.ts';
import type { WriteOp, LocalOp, WriteContext } from '../../../model/write-op.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { Engine } from '../../../runtime/engine.ts';
import type { BucketEngine, KvDependencies } from './bucket-engine.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import { selectEntries, hasReceived } from '../../../model/policies/client-causal-context.ts';
import type { CommitOptions } from '../../../contract/types/options.ts';
import { getRemainingMs } from '../../call-waits.ts';
import { pollUntil } from '../../../plumbing/async/poll-until.ts';

/** How long a write waits for the writes in its causal context to arrive, in milliseconds. */
const MAX_CONTEXT_WAIT_MS = 2000;
const POLL_MS = 20;

/**
 * The engine of a gossip bucket that keeps concurrent values as siblings. It limits the number of siblings
 * per key. It also delays a write until this peer has received all writes in that write's causal context.
 */
export class SiblingsEngine implements BucketEngine {
  readonly #bucket: BucketState;
  readonly #gossip: BucketEngine;
  readonly #engine: Engine;
  readonly #readCell: (key: string) => Cell;
  readonly #limit: SiblingLimiter;

  constructor(bucket: BucketState, gossip: BucketEngine, { engine, reads, limits }: KvDependencies) {
    this.#bucket = bucket;
    this.#gossip = gossip;
    this.#engine = engine;
    this.#readCell = (key) => reads.reader.cell(bucket, key);
    this.#limit = new SiblingLimiter(limits.siblings, (_bucket, key) => this.#readCell(key));
  }

  write(ops: readonly WriteOp[], options: CommitOptions = {}): Promise<WriteResult[]> {
    const idempotencyKey = ops[0]?.idempotencyKey;
    // A retry writes nothing, so it needs no checks.
    const isRetry =
      idempotencyKey !== undefined && this.#engine.hasIdempotencyRecord(this.#bucket.name, idempotencyKey);
    return isRetry ? this.#gossip.write(ops) : this.#writeWithinLimit(ops, options);
  }

  async #writeWithinLimit(ops: readonly WriteOp[], options: CommitOptions): Promise<WriteResult[]> {
    const release = this.#limit.reserve(this.#bucket, ops);
    try {
      const arrival = this.#waitForContexts(ops, options);
      if (arrival) await arrival;
      return await this.#gossip.write(ops);
    } finally {
      release();
    }
  }

  /**
   * Waits until this peer has received all writes in the causal contexts of `ops`. They may be missing
   * because the client read from another peer, and replication has not caught up yet. The wait ends after two
   * seconds or at the deadline of the call, and the replica then rejects the write.
   * @returns `undefined` if there is nothing to wait for. The caller can then write synchronously, which
   *   preserves the order of requests.
   */
  #waitForContexts(ops: readonly LocalOp[], options: CommitOptions): Promise<unknown> | undefined {
    const hasMissingWrites = (op: LocalOp): boolean => {
      if (!('value' in op) || !op.context) return false;
      const { vector } = this.#engine.bucket(this.#bucket.name);
      return !hasReceived(op.context, this.#readCell(op.key), vector);
    };
    if (!ops.some(hasMissingWrites)) return undefined;
    return pollUntil(() => !ops.some(hasMissingWrites), {
      intervalMs: POLL_MS,
      timeoutMs: Math.min(MAX_CONTEXT_WAIT_MS, getRemainingMs(options)),
    });
  }
}

/**
 * Limits the number of siblings per key. Only a write with a causal context can add a sibling, because a
 * write without a context replaces all values that this peer has.
 */
export class SiblingLimiter {
  readonly #maxSiblings: number;
  readonly #readCell: (bucket: BucketState, key: string) => Cell;
  /** The number of pending writes with a context, by bucket and key. */
  readonly #inFlight = new Map<string, number>();

  constructor(maxSiblings: number, readCell: (bucket: BucketState, key: string) => Cell) {
    this.#maxSiblings = maxSiblings;
    this.#readCell = readCell;
  }

  /**
   * Counts the writes as pending until the returned function is called.
   * @throws `LIMIT_REACHED`
   */
  reserve(bucket: BucketState, ops: readonly LocalOp[]): () => void {
    const reserved: string[] = [];
    const release = (): void => reserved.forEach((id) => incrementCount(this.#inFlight, id, -1));
    if (!bucket.policy.keepsSiblings) return release;
    try {
      for (const op of ops) {
        if (!('value' in op) || !op.context) continue;
        const id = `${bucket.name}/${op.key}`;
        const cell = this.#readCell(bucket, op.key);
        const inFlight = this.#inFlight.get(id) ?? 0;
        this.#check(cell, op.key, op.context, inFlight);
        incrementCount(this.#inFlight, id, 1);
        reserved.push(id);
      }
    } catch (error) {
      release();
      throw error;
    }
    return release;
  }

  /**
   * Throws if the key could exceed the limit on siblings, assuming that each pending write adds one sibling.
   */
  #check(cell: Cell, key: string, context: WriteContext, inFlight: number): void {
    const concurrent = cell.length - selectEntries(cell, context).length;
    if (concurrent + inFlight < this.#maxSiblings) return;
    const message = `'${key}' has too many siblings: ${concurrent} values that this write would not replace, and ${inFlight} pending writes`;
    const hint = `the limit is ${this.#maxSiblings}. To merge the siblings, read the key with its siblings, then write one value with the context from that read`;
    throw new RumeurError('LIMIT_REACHED', message, { hint });
  }
}
