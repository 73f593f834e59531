/** Polls `probe` until it returns a truthy value. On timeout, throws an error with the last result. */
export async function eventually<T>(
  what: string,
  probe: () => T | Promise<T>,
  { withinMs = 20_000, everyMs = 15 }: { withinMs?: number; everyMs?: number } = {},
): Promise<T> {
  const until = performance.now() + withinMs;
  for (;;) {
    let last: unknown;
    try {
      const result = await probe();
      if (result) return result;
      last = result;
    } catch (error) {
      last = error;
    }
    if (performance.now() > until) {
      throw new Error(`timed out after ${withinMs} ms waiting until ${what}; last result: ${String(last)}`);
    }
    await new Promise((resolve) => setTimeout(resolve, everyMs));
  }
}

/** Repeats `check` until it no longer throws. */
export const eventuallyPasses = (what: string, check: () => unknown): Promise<unknown> =>
  eventually(what, async () => {
    await check();
    return true;
  });
