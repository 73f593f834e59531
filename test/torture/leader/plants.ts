import type { Call } from './history.js';

/** Puts an error into the history of a key, if that has a place for it. */
type Plant = (calls: readonly Call[]) => Call[] | undefined;

const isSet = ({ op, answer }: Call): boolean => op.do === 'set' && answer === true;
const isRead = ({ op, answer }: Call): boolean => op.do === 'read' && typeof answer === 'number';
const before = (calls: readonly Call[], later?: Call): Call[] =>
  calls.filter(({ end }) => later && end < later.begin);

/** Each is wrong in every order, because no number stands in a key twice. They come late, where most has to be searched. */
export const PLANTS: Readonly<Record<string, Plant>> = {
  /** It answers what an acknowledged write had replaced. */
  'stale read'(calls) {
    const read = calls.findLast(isRead);
    const replaced = before(calls, before(calls, read).findLast(isSet)).findLast(isSet)?.op;
    if (!read || replaced?.do !== 'set') return undefined;
    return calls.with(calls.indexOf(read), { ...read, answer: replaced.value });
  },

  /** It is acknowledged between two reads of the same value. */
  'lost write'(calls) {
    for (const read of calls.filter(isRead).reverse()) {
      const earlier = before(calls, read).findLast(({ answer }) => answer === read.answer);
      if (!earlier) continue;
      const at = (earlier.end + read.begin) / 2;
      return [...calls, { op: { do: 'set', value: -1 }, begin: at, end: at, answer: true }];
    }
    return undefined;
  },

  'double increment'(calls) {
    const call = calls.findLast(({ op, answer }) => op.do === 'incr' && answer !== undefined);
    if (call?.op.do !== 'incr') return undefined;
    return calls.with(calls.indexOf(call), { ...call, answer: Number(call.answer) + call.op.value });
  },
};
