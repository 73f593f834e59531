import { formatDuration, formatNumber } from '../../src/reporting/format.ts';
import type { LatencyStats, Percentiles } from '../../src/contract/schemas/status.ts';
import { colors } from './colors.ts';
import { type TableCell, formatTable } from './table.ts';
import { MINUTE_MS, SECOND_MS } from '../../src/model/base/time-units.ts';

/** A basis point is a hundredth of a percent. */
const BASIS_POINTS = 10_000;
/** The statistics cover the current minute and the four before it. */
const MIN_WINDOW_MS = 4 * MINUTE_MS;

/** Formats recent write latency and success rate. Returns an empty string if there were no writes. */
export function formatLatencyTable({ writes, replication }: LatencyStats, uptimeMs: number): string {
  const rows: TableCell[][] = [];
  if (writes) {
    rows.push([
      'local writes',
      formatCount(writes),
      formatRate(writes.successRate),
      ...formatPercentiles(writes),
    ]);
  }
  if (replication) {
    rows.push(['replicated writes', formatCount(replication), '', ...formatPercentiles(replication)]);
  }
  if (rows.length === 0) return '';
  const period = uptimeMs < MIN_WINDOW_MS ? 'since the start' : 'last 4 to 5 minutes';
  return formatTable([period, 'count', 'succeeded', 'p50', 'p95', 'p99'], rows).trimEnd();
}

const formatCount = (times: Percentiles): string => formatNumber(times.count);

/** Formats the success rate. It is rounded down, so that a single failure never shows as 100%. */
function formatRate(rate: number): TableCell {
  const basisPoints = Math.floor(rate * BASIS_POINTS);
  const text = `${basisPoints / 100}%`;
  return { styled: rate === 1 ? colors.green(text) : colors.yellow(text) };
}

const formatPercentiles = ({ p50Ms, p95Ms, p99Ms }: Percentiles): string[] =>
  [p50Ms, p95Ms, p99Ms].map(formatTime);

function formatTime(ms: number | null): string {
  if (ms === null) return '-';
  // A local call takes a fraction of a millisecond.
  return ms < SECOND_MS ? `${ms} ms` : formatDuration(ms);
}
