/* The result of `compact` in words, for the command line and the console. */
import type { CompactionResult, KeptData } from '../contract/schemas/compaction.ts';
import { RECORD_TTL_MS } from '../model/base/idempotency-key-prefix.ts';
import { formatDuration, formatList, formatSize, pluralize } from './format.ts';

const NOUNS: Readonly<Record<KeptData['kind'], string>> = {
  values: 'expired or replaced value',
  keys: 'deleted key',
  rules: 'clear or invalidate filter',
  errors: 'stored error message',
};

export const describeSizes = ({ before, after }: CompactionResult): string =>
  `${formatSize(before.fileBytes)} before, ${formatSize(after.fileBytes)} now`;

/**
 * Returns one line for the folder `damaged`, and one for each kind of data that the files still hold.
 * @param quote makes the name of a peer safe to show
 */
export function listCompactionNotes(
  { kept, damagedFiles }: CompactionResult,
  quote: (name: string) => string = String,
): string[] {
  const notes = kept.map((row) => {
    const what = pluralize(row.count, NOUNS[row.kind]);
    return `kept ${what} in bucket ${row.bucket} ${describeReason(row, quote)}`;
  });
  if (damagedFiles > 0) notes.unshift(`deleted ${pluralize(damagedFiles, 'file')} from the folder damaged`);
  return notes;
}

function describeRetention(kind: KeptData['kind']): string {
  if (kind === 'errors') return `for about ${formatDuration(RECORD_TTL_MS)}, for a retry of the call`;
  return 'for up to gossip.evictAfterMs (7 days by default)';
}

function describeReason({ kind, reason, waitingFor }: KeptData, quote: (name: string) => string): string {
  if (reason === 'consumer') return 'until a durable consumer or a connector has caught up';
  if (reason === 'retention') return describeRetention(kind);
  const names = waitingFor.map(({ id, name }) => quote(name ?? id));
  return `until this peer is in sync with ${formatList(names)}`;
}
