import {
  RESTORE_OUTCOMES,
  type RestoreOutcome,
  type RestoreReport,
} from '../../src/services/restore/restore-types.js';
import { formatName } from '../output.js';

type Reports = ReadonlyMap<string, RestoreReport>;

const LABELS: Readonly<Partial<Record<RestoreOutcome, string>>> = {
  exists: 'skipped (another value exists)',
  expired: 'skipped (expired)',
  ephemeral: 'skipped (ephemeral)',
  immutable: 'skipped (first writer wins)',
};

export const countOutcome = (reports: Reports, outcome: RestoreOutcome): number =>
  [...reports.values()].reduce((sum, report) => sum + (report[outcome]?.count ?? 0), 0);

/** Builds the totals and the outcomes of each bucket, for `--json`. */
export function summarize(reports: Reports): object {
  const totals = RESTORE_OUTCOMES.map((outcome) => [outcome, countOutcome(reports, outcome)] as const);
  const { created, replaced, deleted, unchanged, ...skipped } = Object.fromEntries(totals);
  return { created, replaced, deleted, unchanged, skipped, buckets: Object.fromEntries(reports) };
}

/** Formats one line for each bucket and outcome, such as `default: 5 created: a, b, c, ...`. */
export function formatReports(reports: Reports): string {
  const lines = [...reports].flatMap(([bucket, report]) =>
    RESTORE_OUTCOMES.flatMap((outcome) => {
      const { count = 0, examples = [] } = report[outcome] ?? {};
      const keys = [...examples.map(formatName), ...(count > examples.length ? ['...'] : [])].join(', ');
      return count === 0
        ? []
        : `${bucket}: ${count.toLocaleString('en-US')} ${LABELS[outcome] ?? outcome}: ${keys}\n`;
    }),
  );
  return lines.join('') || 'no key matches\n';
}
