import { apply, type Call, type Value } from './history.js';

/**
 * Whether the calls on one key can be put into an order that explains each answer, and in which none comes before one that had ended
 * when it began. The search of Wing and Gong with Lowe's memory, as in Porcupine: the same calls left over and the same value are
 * tried once. It never gives up, and each call without an answer may triple its time.
 */
export function isLinearizable(history: readonly Call[]): boolean {
  const calls = history
    .toSorted((a, b) => a.begin - b.begin)
    .map((call, i) => ({
      ...call,
      end: call.answer === undefined ? Infinity : call.end,
      bit: 1n << BigInt(i),
    }));
  const tried = new Set<string>();

  function explains(left: typeof calls, done: bigint, held: Value): boolean {
    const firstEnd = left.reduce((first, { end }) => Math.min(first, end), Infinity);
    if (firstEnd === Infinity) return true;
    for (const [i, call] of left.entries()) {
      if (call.begin > firstEnd) break;
      const [next, answer] = apply(held, call.op);
      if (call.answer !== undefined && call.answer !== answer) continue;
      const state = `${(done | call.bit).toString(32)} ${next}`;
      if (tried.has(state)) continue;
      tried.add(state);
      if (explains(left.toSpliced(i, 1), done | call.bit, next)) return true;
    }
    return false;
  }

  return explains(calls, 0n, null);
}
