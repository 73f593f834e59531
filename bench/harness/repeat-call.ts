import { setImmediate as turn } from 'node:timers/promises';
import type { CallTarget } from '../systems/bench-peer.js';
import { type BenchValue, buildKey, buildValue } from './test-data.js';

/** One kind of call, on random keys among the first `count`. */
export interface CallLoad {
  readonly call: keyof CallTarget;
  readonly count: number;
  readonly inFlight: number;
  readonly durationMs: number;
}

/** The prefix of the keys that a `get` expects to find. */
export const CALL_PREFIX = 'w';
/** How many operations a caller makes before it lets the event loop run. Embedded reads never do that. */
export const OPERATIONS_PER_TURN = 256;

const CALLS: Record<CallLoad['call'], (target: CallTarget, index: number) => Promise<unknown> | undefined> = {
  async get(target, index) {
    const key = buildKey(CALL_PREFIX, index);
    const value = (await target.get(key)) as BenchValue | undefined;
    if (value?.id !== index) throw new Error(`${key} has an unexpected value`);
  },
  set: (target, index) => target.set(buildKey(CALL_PREFIX, index), buildValue(index)),
  incr(target, index) {
    if (!target.incr) throw new Error('this system has no counters');
    return target.incr(buildKey('c', index));
  },
};

/** Repeats a call for a fixed time, and checks every read. Returns the calls per second. */
export async function repeatCall(target: CallTarget, load: CallLoad): Promise<number> {
  const { count, inFlight, durationMs } = load;
  const call = CALLS[load.call];
  let calls = 0;
  const begin = performance.now();
  const caller = async (): Promise<void> => {
    for (let ownCalls = 1; performance.now() - begin < durationMs; ownCalls++) {
      await call(target, Math.floor(Math.random() * count));
      calls++;
      if (ownCalls % OPERATIONS_PER_TURN === 0) await turn();
    }
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  return (1000 * calls) / (performance.now() - begin);
}

/** Sets each key with its own call, because one batch cannot span shards. */
export async function fillKeys(
  target: CallTarget,
  { count, inFlight }: Pick<CallLoad, 'count' | 'inFlight'>,
): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await CALLS.set(target, next++);
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
}
