import { setImmediate as turn } from 'node:timers/promises';
import type { CallTarget } from '../systems/bench-peer.ts';
import { type BenchValue, buildContent, buildKey, buildValue, type LargeValue } from './test-data.ts';

/** One kind of call, on random keys among the first `count`. */
export interface CallLoad {
  readonly call: keyof CallTarget;
  readonly count: number;
  readonly inFlight: number;
  readonly durationMs: number;
  /** Default: about 100 bytes of JSON. */
  readonly value?: LargeValue;
  /** Whether each call in flight has its own client. */
  readonly hasOwnClients?: boolean;
}

/** The prefix of the keys that a `get` expects to find. */
export const CALL_PREFIX = 'w';
/** How many operations a caller makes before it lets the event loop run. Embedded reads never do that. */
export const OPERATIONS_PER_TURN = 256;

type Call = (target: CallTarget, index: number) => Promise<unknown> | undefined;

function createCalls({ value: largeValue }: Pick<CallLoad, 'value'>): Record<CallLoad['call'], Call> {
  // Each kind of value has its own keys.
  const prefix = largeValue ?? CALL_PREFIX;
  const content = largeValue && buildContent(largeValue);
  return {
    async get(target, index) {
      const key = buildKey(prefix, index);
      const value = (await target.get(key)) as BenchValue | undefined;
      if (value?.id !== index) throw new Error(`${key} has an unexpected value`);
    },
    set(target, index) {
      const value = buildValue(index);
      return target.set(buildKey(prefix, index), content ? Object.assign(value, { content }) : value);
    },
    incr(target, index) {
      if (!target.incr) throw new Error('this system has no counters');
      return target.incr(buildKey('c', index));
    },
  };
}

/**
 * Repeats a call for a fixed time, and checks every read. Returns the calls per second.
 * @param targets the callers use them in turn
 */
export async function repeatCall(targets: readonly CallTarget[], load: CallLoad): Promise<number> {
  const { count, inFlight, durationMs } = load;
  const call = createCalls(load)[load.call];
  let calls = 0;
  const begin = performance.now();
  const caller = async (_: unknown, position: number): Promise<void> => {
    const target = targets[position % targets.length] as CallTarget;
    for (let ownCalls = 1; performance.now() - begin < durationMs; ownCalls++) {
      await call(target, Math.floor(Math.random() * count));
      calls++;
      if (ownCalls % OPERATIONS_PER_TURN === 0) await turn();
    }
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  return (1000 * calls) / (performance.now() - begin);
}

export type FillLoad = Pick<CallLoad, 'count' | 'inFlight' | 'value'>;

/** Sets each key with its own call, because one batch cannot span shards. */
export async function fillKeys(target: CallTarget, load: FillLoad): Promise<void> {
  const { set } = createCalls(load);
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < load.count) await set(target, next++);
  };
  await Promise.all(Array.from({ length: load.inFlight }, caller));
}
