import { setImmediate as nextTurn } from 'node:timers/promises';

/** How long background work may block the event loop. */
const SLICE_MS = 4;

/**
 * Runs a generator to completion, and yields to the event loop every few milliseconds.
 * @param afterStep called after each step. If it returns a promise, the next step waits for the promise. If
 *   it throws, the work is aborted.
 */
export async function runCooperatively<T>(
  work: Generator<unknown, T>,
  afterStep?: () => Promise<void> | undefined,
): Promise<T> {
  let until = performance.now() + SLICE_MS;
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
    const waiting = afterStep?.();
    if (waiting) await waiting;
    if (performance.now() < until) continue;
    await nextTurn();
    until = performance.now() + SLICE_MS;
  }
}
