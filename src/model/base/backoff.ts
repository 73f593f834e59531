/** Exponential backoff: the delay starts at `firstMs`, and doubles with each failure up to `maxMs`. */
export interface Backoff {
  readonly firstMs: number;
  readonly maxMs: number;
}

/** @param failures the number of consecutive failures, at least 1 */
export const getBackoffMs = ({ firstMs, maxMs }: Backoff, failures: number): number =>
  Math.min(maxMs, firstMs * 2 ** (failures - 1));
