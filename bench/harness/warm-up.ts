/** A window counts as progress if it beats the best one so far by this factor. */
const MIN_GAIN = 1.03;
/** The rate is steady after this many windows without progress. Fewer would mistake noise for a plateau. */
const STEADY_WINDOWS = 3;
const MAX_WINDOWS = 20;

/** The rate of the first window, and the rate after the warm-up. */
export interface Rates {
  readonly cold: number;
  readonly warm: number;
}

/**
 * Repeats a window of load until its rate is steady. On two cores, the JIT compiler can need a minute.
 * @param runWindow returns the rate of the window with this index
 * @returns the rate of the first window, which is the cold start
 */
export async function warmUp(runWindow: (index: number) => Promise<number>): Promise<number> {
  const cold = await runWindow(0);
  let best = cold;
  let bestIndex = 0;
  for (let index = 1; index < MAX_WINDOWS && index <= bestIndex + STEADY_WINDOWS; index++) {
    const rate = await runWindow(index);
    if (rate < MIN_GAIN * best) continue;
    best = rate;
    bestIndex = index;
  }
  return cold;
}

/** Warms up in windows of half the duration, and then measures once. */
export async function measureRates(
  run: (durationMs: number) => Promise<number>,
  durationMs: number,
): Promise<Rates> {
  const cold = await warmUp(() => run(durationMs / 2));
  const warm = await run(durationMs);
  return { cold, warm };
}

/** Returns the name under which a round stores the cold start of a figure. */
export const toColdFigure = (figure: string): string => `${figure}, cold`;

export const toMetrics = (figure: string, { cold, warm }: Rates): Record<string, number> => ({
  [figure]: warm,
  [toColdFigure(figure)]: cold,
});
