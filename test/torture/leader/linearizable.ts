import { apply, type RegisterCall, type Value } from './history.ts';

/**
 * Returns whether the calls on one key are linearizable. The calls are linearizable if some sequential order
 * respects real time and produces every result.
 *
 * The search uses the algorithm of Wing and Gong with Lowe's memoization, as Porcupine does. There is no
 * timeout, and each call without a result may triple the running time.
 */
export function isLinearizable(history: readonly RegisterCall[]): boolean {
  const calls = history
    .toSorted((a, b) => a.begin - b.begin)
    .map((call, i) => ({
      ...call,
      end: call.result === undefined ? Infinity : call.end,
      bit: 1n << BigInt(i),
    }));
  const tried = new Set<string>();

  /** Whether some order of the calls in `left` fits. `done` has one bit for each call that is already ordered. */
  function explains(left: typeof calls, done: bigint, held: Value): boolean {
    const firstEnd = left.reduce((first, { end }) => Math.min(first, end), Infinity);
    // The remaining calls have no result, so they may never have taken effect.
    if (firstEnd === Infinity) return true;
    for (const [i, call] of left.entries()) {
      // A call cannot precede one that ended before it began.
      if (call.begin > firstEnd) break;
      const [next, result] = apply(held, call.op);
      if (call.result !== undefined && call.result !== result) continue;
      const state = `${(done | call.bit).toString(32)} ${next}`;
      if (tried.has(state)) continue;
      tried.add(state);
      if (explains(left.toSpliced(i, 1), done | call.bit, next)) return true;
    }
    return false;
  }

  return explains(calls, 0n, null);
}
