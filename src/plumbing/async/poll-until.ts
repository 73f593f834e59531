import { setTimeout as sleep } from 'node:timers/promises';

interface PollOptions {
  readonly intervalMs: number;
  /** Default: no limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Waits for a state that no event announces. The first check starts synchronously. To repeat a call that
 * fails, use `retry`.
 * @returns the first truthy result of `check`, or `undefined` after the timeout
 * @throws whatever `check` throws; an `AbortError` if the signal is aborted
 */
export async function pollUntil<T>(
  check: () => T | Promise<T>,
  { intervalMs, timeoutMs = Infinity, signal }: PollOptions,
): Promise<T | undefined> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const result = await check();
    if (result) return result;
    if (performance.now() >= deadline) return undefined;
    await sleep(intervalMs, undefined, { signal });
  }
}
