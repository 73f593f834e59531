import { formatDuration, formatList } from '../../src/reporting/format.ts';
import {
  describePlacement,
  describeProgress,
  listHolderRows,
} from '../../src/reporting/describe-placement.ts';
import type { BucketDetails, BucketWarning } from '../../src/contract/schemas/buckets.ts';
import type { WriteError } from '../../src/contract/schemas/shared-reply-fields.ts';
import type { Status } from '../../src/contract/schemas/status.ts';
import { formatWriteError, toWriteError } from '../../src/contract/types/health.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { createConflictError } from '../../src/model/placement/conflict-error.ts';
import { toQualifiedName } from '../../src/model/placement/stored-names.ts';
import { formatName } from '../output.ts';
import { colors } from './colors.ts';
import { formatTable } from './table.ts';

/** Formats a write error of a bucket. A conflict or a missing copy also makes reads fail. */
export function formatFailure(error: WriteError): string {
  const affectsReads = error.code === 'BUCKET_CONFLICT' || error.code === 'BUCKET_UNAVAILABLE';
  const subject = affectsReads ? 'reads and writes' : 'writes';
  return colors.red(formatName(`${subject} fail, ${formatWriteError(error)}`));
}

export function formatWarning(warning: BucketWarning): string {
  const error = toWriteError(warning);
  return error
    ? formatFailure(error)
    : colors.yellow(formatName(`warning: ${warning.message}; ${warning.hint}`));
}

/** Returns a line for each bucket that has selectors or shards. */
export function formatPlacementLines({ placement = {} }: Status): string[] {
  return Object.entries(placement).map(([bucket, summary]) => {
    const here = summary.shards === null ? '' : `; this peer holds ${summary.copies.here}`;
    const line = formatName(`bucket ${bucket}: ${describePlacement(summary)}${here}`);
    const progress = describeProgress(summary);
    return progress === undefined ? line : colors.yellow(`${line}; ${progress}`);
  });
}

export function formatBucketDetails(details: BucketDetails): string {
  const { name, policy, createdAt, revision, shards, ttlMs, conflicts } = details;
  const origin = (at: number | null): string =>
    at === null ? 'declared in config files' : `created ${new Date(at).toISOString()}`;
  const lines = [
    `${colors.bold(name)}  ${toQualifiedName(details)}`,
    formatName(`policy ${policy}, ${describePlacement(details)}`),
    ...(ttlMs === undefined ? [] : [`default TTL ${formatDuration(ttlMs)}`]),
    revision > 1 ? `${origin(createdAt)}, revision ${revision}` : origin(createdAt),
    ...conflicts.map(
      (other) =>
        `conflicts with ${toQualifiedName(other)}: policy ${other.policy}, ${origin(other.createdAt)}`,
    ),
  ];
  const head = ['holder', 'zone', 'state'];
  if (shards !== null) head.push('shards');
  const rows = listHolderRows(details).map((holder) => {
    const cells = [holder.name, holder.zone ?? '-', holder.state];
    if (shards !== null) cells.push(holder.shards.join(' '));
    return cells;
  });
  return `${lines.join('\n')}\n\n${formatTable(head, rows)}`;
}

/** @throws RumeurError `BUCKET_CONFLICT` or `INVALID_STATE`, if the deletion would fail with it */
export function formatDeletePlan(requestedName: string, details: BucketDetails): string {
  const { name, conflicts } = details;
  if (requestedName === name && conflicts.length > 0) {
    throw createConflictError(name, [details, ...conflicts]);
  }
  if (details.revision === 0) {
    throw new RumeurError('INVALID_STATE', `bucket '${requestedName}' is declared only in config files`, {
      hint: 'remove it from the config of each peer, and restart the peer',
    });
  }
  const holders = new Set(listHolderRows(details).map((row) => formatName(row.name)));
  const where = holders.size > 0 ? ` at ${formatList([...holders])}` : '';
  return `Nothing was done. With --accept-data-loss, every peer deletes ${requestedName} permanently:
  - the data is erased${where}
  - an offline peer erases it when it returns
  - only a backup or an export can bring it back: rumeur <config> export ${name}.ndjson --bucket ${requestedName}
`;
}
