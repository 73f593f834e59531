/** Lets tasks wait until a condition holds. Call `notify` after each change that could satisfy one. */
export class Waiter {
  readonly #checks = new Set<() => void>();

  notify(): void {
    for (const check of [...this.#checks]) check();
  }

  /** Also resolves after `limitMs`. @throws the reason of the signal */
  async waitUntil(condition: () => boolean, signal: AbortSignal, limitMs?: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        this.#checks.delete(check);
        signal.removeEventListener('abort', finish);
        resolve();
      };
      const check = (): void => {
        if (signal.aborted || condition()) finish();
      };
      const timer = limitMs === undefined ? undefined : setTimeout(finish, limitMs);
      this.#checks.add(check);
      signal.addEventListener('abort', finish);
      check();
    });
    signal.throwIfAborted();
  }
}

/** The first pause after a failure, which doubles with each further one. */
const FIRST_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 10_000;

/** Returns the backoff with jitter, so that devices that failed together do not retry together. */
export function getBackoffMs(failures: number): number {
  const pauseMs = Math.min(MAX_BACKOFF_MS, FIRST_BACKOFF_MS * 2 ** (failures - 1));
  return (pauseMs * (1 + Math.random())) / 2;
}
