import { RumeurError } from '../../../model/base/errors.js';
import type { Cell } from '../../../model/cell.js';
import type { LocalOp, WriteContext } from '../../../model/write-op.js';
import { selectEntries } from '../../../model/policies/read-context.js';
import type { Bucket } from '../../../replica/core/bucket.js';

/**
 * Keeps a key from gathering values without end. Only a write with a context can add one to those that stand: any other
 * has seen, and replaces, all that this peer holds.
 */
export class SiblingLimiter {
  readonly #maxSiblings: number;
  readonly #readCell: (bucket: Bucket, key: string) => Cell;
  /** By bucket and key: writes with a context that are under way. */
  readonly #inFlight = new Map<string, number>();

  constructor(most: number, cellOf: (bucket: Bucket, key: string) => Cell) {
    this.#maxSiblings = most;
    this.#readCell = cellOf;
  }

  /**
   * Lets the writes pass, until the returned function is called.
   * @throws `OVERLOADED`
   */
  reserve(bucket: Bucket, ops: readonly LocalOp[]): () => void {
    const entered: string[] = [];
    const leave = (): void => entered.forEach((id) => this.#count(id, -1));
    try {
      for (const op of ops) {
        if (!bucket.policy.keepsSiblings || !('value' in op) || !op.context) continue;
        const id = `${bucket.name}/${op.key}`;
        this.#check(this.#readCell(bucket, op.key), op.key, op.context, this.#inFlight.get(id) ?? 0);
        this.#count(id, 1);
        entered.push(id);
      }
    } catch (refusal) {
      leave();
      throw refusal;
    }
    return leave;
  }

  /** Each write under way may add one more. */
  #check(cell: Cell, key: string, context: WriteContext, underWay: number): void {
    const beside = cell.length - selectEntries(cell, context).length;
    if (beside + underWay < this.#maxSiblings) return;
    const message = `'${key}' has ${beside} values beside those in the context, and ${underWay} more are being written`;
    const hint = `the limit is ${this.#maxSiblings}: read the key with its siblings and write one value with that context`;
    throw new RumeurError('OVERLOADED', message, { hint });
  }

  #count(id: string, by: number): void {
    const count = (this.#inFlight.get(id) ?? 0) + by;
    if (count > 0) this.#inFlight.set(id, count);
    else this.#inFlight.delete(id);
  }
}
