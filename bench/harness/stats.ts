/** From these sizes on, `formatNumber` shows thousands with one decimal, and with none. */
const MIN_DECIMAL_THOUSANDS = 10_000;
const MIN_WHOLE_THOUSANDS = 100_000;

/** The median and range of a series of rounds. */
export interface SeriesSummary {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/**
 * Returns a quantile of the values.
 * @param share the quantile, from 0 to 1
 */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  const index = Math.min(sorted.length - 1, Math.floor(sorted.length * share));
  return sorted[index] ?? NaN;
}

/** Returns the median. For an even count, this is the mean of the two middle values. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length / 2;
  const upper = sorted[Math.floor(middle)] ?? NaN;
  if (!Number.isInteger(middle)) return upper;
  const lower = sorted[middle - 1] ?? NaN;
  return (lower + upper) / 2;
}

export const summarize = (values: readonly number[]): SeriesSummary => ({
  median: median(values),
  min: Math.min(...values),
  max: Math.max(...values),
});

/** Formats a number with about three significant digits, and the suffix k or M if it is large. */
export function formatNumber(value: number): string {
  const size = Math.abs(value);
  if (size >= 1_000_000) return `${(value / 1_000_000).toFixed(1)}M`;
  if (size >= MIN_WHOLE_THOUSANDS) return `${Math.round(value / 1000)}k`;
  if (size >= MIN_DECIMAL_THOUSANDS) return `${(value / 1000).toFixed(1)}k`;
  if (size >= 100) return value.toFixed(0);
  if (size >= 10) return value.toFixed(1);
  return size >= 1 ? value.toFixed(2) : value.toFixed(3);
}

export const formatSummary = ({ median, min, max }: SeriesSummary): string =>
  min === max ? formatNumber(median) : `${formatNumber(median)} (${formatNumber(min)}-${formatNumber(max)})`;

export const formatSeries = (values: readonly number[]): string => formatSummary(summarize(values));

export const formatVerdict = (isMet: boolean): string => (isMet ? 'met' : 'MISSED');

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
