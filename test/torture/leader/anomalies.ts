import type { RegisterCall } from './history.ts';

/** Injects an anomaly into a key's history. Returns `undefined` if the history has no suitable call. */
type InjectAnomaly = (calls: readonly RegisterCall[]) => RegisterCall[] | undefined;

const isSet = ({ op, result }: RegisterCall): boolean => op.do === 'set' && result === true;
const isRead = ({ op, result }: RegisterCall): boolean => op.do === 'read' && typeof result === 'number';
const before = (calls: readonly RegisterCall[], later?: RegisterCall): RegisterCall[] =>
  calls.filter(({ end }) => later && end < later.begin);

/**
 * Anomalies that test the checker itself. Each one makes a history non-linearizable, provided that no key
 * holds the same value twice. They are injected near the end of the history, where the checker takes longest
 * to find them.
 */
export const ANOMALIES: Readonly<Record<string, InjectAnomaly>> = {
  /** A read returns a value that an acknowledged write had replaced. */
  'stale read'(calls) {
    const read = calls.findLast(isRead);
    const lastSet = before(calls, read).findLast(isSet);
    const replaced = before(calls, lastSet).findLast(isSet)?.op;
    if (!read || replaced?.do !== 'set') return undefined;
    return calls.with(calls.indexOf(read), { ...read, result: replaced.value });
  },

  /** A write is acknowledged between two reads, but both reads return the same older value. */
  'lost write'(calls) {
    for (const read of calls.filter(isRead).reverse()) {
      const earlier = before(calls, read).findLast(({ result }) => result === read.result);
      if (!earlier) continue;
      const at = (earlier.end + read.begin) / 2;
      return [...calls, { op: { do: 'set', value: -1 }, begin: at, end: at, result: true }];
    }
    return undefined;
  },

  'double increment'(calls) {
    const call = calls.findLast(({ op, result }) => op.do === 'incr' && result !== undefined);
    if (call?.op.do !== 'incr') return undefined;
    return calls.with(calls.indexOf(call), { ...call, result: Number(call.result) + call.op.value });
  },
};
