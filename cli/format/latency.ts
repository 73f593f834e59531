import type { LatencyStats, Percentiles } from '../../src/contract/types/latency.js';
import { pc } from './colors.js';
import { duration } from './units.js';
import { type Cell, table } from './table.js';

/** How writes have gone of late; empty when there were none. */
export function levelsTable({ writes, replication }: LatencyStats): string {
  const rows: Cell[][] = [
    ...(writes ? [['writes here', count(writes), shownRate(writes.successRate), ...shownTimes(writes)]] : []),
    ...(replication ? [['writes from others', count(replication), '', ...shownTimes(replication)]] : []),
  ];
  if (rows.length === 0) return '';
  return table(['last 5 minutes', 'count', 'went well', 'p50', 'p95', 'p99'], rows).trimEnd();
}

const count = (times: Percentiles): string => times.count.toLocaleString('en-US');

/** Rounded down: with a failure it is never all. */
function shownRate(rate: number): Cell {
  const text = `${Math.floor(rate * 10_000) / 100}%`;
  return { styled: rate === 1 ? pc.green(text) : pc.yellow(text) };
}

const shownTimes = ({ p50Ms, p95Ms, p99Ms }: Percentiles): string[] => [p50Ms, p95Ms, p99Ms].map(shownTime);

function shownTime(ms: number | null): string {
  if (ms === null) return '-';
  if (ms < 1000) return `${ms} ms`;
  return ms < 60_000 ? `${ms / 1000} s` : duration(ms);
}
