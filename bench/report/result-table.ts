import type { Variant } from '../systems/bench-peer.ts';
import type { BenchRound } from '../scenarios/core/scenario.ts';
import { formatSummary, summarize, type SeriesSummary } from '../harness/stats.ts';

/** One table row. It compares Rumeur with another system on one metric of one scenario. */
export interface RowSpec {
  readonly scenario: string;
  readonly figure: string;
  readonly variant: Exclude<Variant, 'plain'>;
  readonly against: Variant;
  readonly label: string;
  readonly better: 'more' | 'less';
  /** The name by which `--interfaces` selects the row. */
  readonly interface?: string;
}

export interface ResultRow extends RowSpec {
  readonly ours: SeriesSummary;
  readonly theirs: SeriesSummary;
  /** The ratio of Rumeur's value to the other system's value, computed for each round. */
  readonly ratio: SeriesSummary;
  readonly rounds: number;
}

const row = (
  scenario: string,
  figure: string,
  variant: RowSpec['variant'],
  better: RowSpec['better'],
  label: string,
): RowSpec => ({ scenario, figure, variant, against: 'plain', better, label });

/** The comparisons with the baseline peer. */
export const ROWS: readonly RowSpec[] = [
  row('write', 'replicated', 'fsync', 'more', 'replicated sets/s, flushed to disk'),
  row('write', 'replicated', 'buffered', 'more', 'replicated sets/s, buffered'),
  row('write', 'replicated', 'memory', 'more', 'replicated sets/s, in memory'),
  row('write', 'acknowledged', 'fsync', 'more', 'acknowledged sets/s, flushed to disk'),
  row('write', 'acknowledged', 'buffered', 'more', 'acknowledged sets/s, buffered'),
  row('write', 'acknowledged', 'memory', 'more', 'acknowledged sets/s, in memory'),
  row('write', 'bytes', 'fsync', 'less', 'wire bytes per set, two copies'),
  row('write', 'cpu', 'fsync', 'less', 'CPU us per set, three peers together'),
  row('write', 'cpu', 'memory', 'less', 'CPU us per set, in memory'),
  row('latency', 'p50', 'fsync', 'less', 'set to change elsewhere, p50 ms'),
  row('latency', 'p99', 'fsync', 'less', 'set to change elsewhere, p99 ms'),
  row('latency', 'acknowledged', 'fsync', 'less', 'set to acknowledgement, p50 ms'),
  row('catch-up', 'join', 'fsync', 'less', 'join of an empty peer, ms'),
  row('catch-up', 'joinBytes', 'fsync', 'less', 'join of an empty peer, bytes'),
  row('catch-up', 'rejoin', 'fsync', 'less', 'rejoin after a pause, ms'),
  row('catch-up', 'rejoinBytes', 'fsync', 'less', 'rejoin after a pause, bytes'),
  row('catch-up', 'memory', 'fsync', 'less', 'memory per key, RSS bytes'),
];

/** @returns `undefined` when the scenario was not run */
export function evaluate(spec: RowSpec, rounds: readonly BenchRound[] | undefined): ResultRow | undefined {
  const pairs = (rounds ?? []).flatMap((round) => {
    const ours = round[spec.variant]?.[spec.figure];
    const theirs = round[spec.against]?.[spec.figure];
    if (ours === undefined || theirs === undefined) return [];
    // With very few keys, the memory of a server may not grow at all. Such a round has no ratio.
    if (theirs === 0) return [];
    return [{ ours, theirs }];
  });
  if (pairs.length === 0) return undefined;
  return {
    ...spec,
    ours: summarize(pairs.map(({ ours }) => ours)),
    theirs: summarize(pairs.map(({ theirs }) => theirs)),
    ratio: summarize(pairs.map(({ ours, theirs }) => ours / theirs)),
    rounds: pairs.length,
  };
}

const HEADER = ['figure', 'Rumeur', 'plain peer', 'Rumeur / plain', 'better'];

export function formatResultTable(rows: readonly ResultRow[]): string {
  const cells = rows.map(({ label, ours, theirs, ratio, better }) => [
    label,
    formatSummary(ours),
    formatSummary(theirs),
    formatSummary(ratio),
    better,
  ]);
  return formatAlignedTable(HEADER, cells);
}

/** A Markdown table with its columns aligned. */
export function formatAlignedTable(header: readonly string[], cells: readonly (readonly string[])[]): string {
  const widths = header.map((title, i) =>
    Math.max(title.length, ...cells.map((line) => line[i]?.length ?? 0)),
  );
  const line = (texts: readonly string[]): string =>
    `| ${texts.map((text, i) => text.padEnd(widths[i] ?? 0)).join(' | ')} |\n`;
  const rule = widths.map((width) => '-'.repeat(width));
  return [header, rule, ...cells].map(line).join('');
}
