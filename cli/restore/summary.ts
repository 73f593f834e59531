import { formatNumber } from '../../src/reporting/format.ts';
import {
  RESTORE_OUTCOMES,
  type RestoreOutcome,
  type RestoreReport,
} from '../../src/contract/types/restore.ts';
import { formatName } from '../output.ts';

type Reports = ReadonlyMap<string, RestoreReport>;

const LABELS: Readonly<Partial<Record<RestoreOutcome, string>>> = {
  exists: 'skipped (another value exists)',
  expired: 'skipped (expired)',
  ephemeral: 'skipped (ephemeral)',
  immutable: 'skipped (first writer wins)',
  oversized: 'skipped (counter, record or siblings beyond the limit)',
};

export function countOutcome(reports: Reports, outcome: RestoreOutcome): number {
  let total = 0;
  for (const report of reports.values()) total += report[outcome]?.count ?? 0;
  return total;
}

/** Builds the totals and the outcomes of each bucket, for `--json`. */
export function summarize(reports: Reports): object {
  const totals = RESTORE_OUTCOMES.map((outcome) => [outcome, countOutcome(reports, outcome)] as const);
  const { created, replaced, deleted, unchanged, ...skipped } = Object.fromEntries(totals);
  return { created, replaced, deleted, unchanged, skipped, buckets: Object.fromEntries(reports) };
}

/** Formats one line for each bucket and outcome, such as `default: 5 created: a, b, c, ...`. */
export function formatOutcomes(reports: Reports, outcomes: readonly RestoreOutcome[]): string[] {
  const lines: string[] = [];
  for (const [bucket, report] of reports) {
    for (const outcome of outcomes) {
      const row = report[outcome];
      if (!row) continue;
      const keys = row.examples.map(formatName);
      if (row.count > keys.length) keys.push('...');
      const label = LABELS[outcome] ?? outcome;
      lines.push(`${bucket}: ${formatNumber(row.count)} ${label}: ${keys.join(', ')}`);
    }
  }
  return lines;
}

export function formatReports(reports: Reports): string {
  const text = formatOutcomes(reports, RESTORE_OUTCOMES).join('\n');
  return `${text || 'no key matches'}\n`;
}
