import Table from 'cli-table3';
import type { BucketInfo, PeerState } from '../../src/contract/schemas/status.ts';
import { countsMembers } from '../../src/model/policies/policy.ts';
import { formatNumber, pluralize } from '../../src/reporting/format.ts';
import { colors } from './colors.ts';
import { formatName } from '../output.ts';

const BORDERLESS = Object.fromEntries(
  'top,top-mid,top-left,top-right,bottom,bottom-mid,bottom-left,bottom-right,left,left-mid,mid,mid-mid,right,right-mid'
    .split(',')
    .map((part) => [part, '']),
);

/**
 * Formats a borderless table. Plain-text cells are escaped, so that a name received from another peer cannot
 * inject terminal control sequences.
 */
export function formatTable(head: readonly string[], rows: readonly (readonly TableCell[])[]): string {
  const columns = new Table({
    head: head.map((title) => colors.bold(title)),
    chars: { ...BORDERLESS, middle: '  ' },
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
  });
  for (const row of rows) columns.push(row.map(formatCell));
  const lines = columns.toString().split('\n');
  return lines.map((line) => `${line.trimEnd()}\n`).join('');
}

/** A table cell. A plain string is escaped. `styled` text is trusted and may contain colour codes. */
export type TableCell = string | { readonly styled: string };

const formatCell = (cell: TableCell): string => (typeof cell === 'string' ? formatName(cell) : cell.styled);

export function formatPeerState(state: PeerState): TableCell {
  if (state === 'connected' || state === 'alive') return { styled: colors.green(state) };
  if (state === 'down') return { styled: colors.red(state) };
  return { styled: colors.yellow(state) };
}

/** Formats a bucket's key count, for example "1,200" or "1,200 (3 in conflict)". Sets count their members. */
export function formatKeyCount({ policy, keys, conflicts }: Partial<BucketInfo>): string {
  if (countsMembers(policy) && keys !== undefined) return pluralize(keys, 'member');
  const count = keys === undefined ? '-' : formatNumber(keys);
  if (conflicts === undefined) return count;
  return `${count} (${formatNumber(conflicts)} in conflict)`;
}
