import { incrementCount } from './collections.ts';
import { findLargest } from './table-registry.ts';

const GROUP_SEPARATOR = '>';

/** Returns the id of a caller whose group has the share of one caller. The group's callers divide that share. */
export const toGroupedCaller = (group: string, caller: string): string => group + GROUP_SEPARATOR + caller;

/** Returns the group of a caller id from `toGroupedCaller`, and `undefined` for any other id. */
export function findCallerGroup(caller: string): string | undefined {
  const end = caller.indexOf(GROUP_SEPARATOR);
  return end < 0 ? undefined : caller.slice(0, end);
}

/**
 * Shares a limited resource between callers, using a dynamic threshold (Choudhury and Hahne, 1998). A caller
 * may take more only while its usage is below the amount that is still free. A single caller can therefore
 * use about half of the limit. With n busy callers, each gets 1/(n + 1) of the limit, and the rest stays
 * free.
 *
 * Call `hasRoom` before accepting an item. Call `charge` whenever an item is added or removed.
 */
export class FairShare {
  readonly #limit: number;
  readonly #maxCharge: number;
  readonly #usedByCaller = new Map<string, number>();
  #total = 0;
  /**
   * The usage that counts against the limit. It is summed like `#total`, except that each caller contributes
   * at most `#maxCharge`.
   */
  #charged = 0;

  /**
   * @param limit the total amount available, in any unit, such as bytes
   * @param maxCharge the maximum amount of one caller's usage that counts against `limit`. Set it if some
   *   items must be accepted even from a caller that has exceeded its share of the limit. The total usage can
   *   then exceed the limit.
   */
  constructor(limit: number, maxCharge = Infinity) {
    this.#limit = limit;
    this.#maxCharge = maxCharge;
  }

  /** The usage of all callers together. */
  get total(): number {
    return this.#total;
  }

  /** The usage of the caller that uses the most. */
  get largestUsage(): number {
    return findLargest(this.#usedByCaller.values(), (used) => used);
  }

  /** Returns the usage of one caller. */
  getUsage(caller: string): number {
    return this.#usedByCaller.get(caller) ?? 0;
  }

  /** @param caller pass `undefined` to check only the total limit, without a per-caller share */
  hasRoom(caller: string | undefined, amount: number): boolean {
    const used = caller === undefined ? 0 : this.getUsage(caller);
    const group = caller && findCallerGroup(caller);
    // Counting both usages stops one caller at a third of the limit, and its whole group at half.
    const usedByGroup = group ? this.getUsage(group) : 0;
    const free = this.#limit - this.#charged;
    // The dynamic threshold: the caller's whole usage, not only the new amount, must fit in what is free.
    return used + usedByGroup + amount <= free;
  }

  /** Adds to a caller's usage without checking the limit. A negative amount reduces the usage. */
  charge(caller: string | undefined, amount: number): void {
    this.#total += amount;
    if (caller === undefined) {
      this.#charged += amount;
      return;
    }
    const group = findCallerGroup(caller);
    if (group) incrementCount(this.#usedByCaller, caller, amount);
    // `maxCharge` applies to a group as a whole.
    const account = group ?? caller;
    const after = incrementCount(this.#usedByCaller, account, amount);
    const before = after - amount;
    const chargedBefore = Math.min(before, this.#maxCharge);
    const chargedAfter = Math.min(after, this.#maxCharge);
    this.#charged += chargedAfter - chargedBefore;
  }
}
