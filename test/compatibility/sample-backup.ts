import { encodeHeader } from '../../src/backup/format/header.ts';
import { readBackup } from '../../src/backup/format/read-backup.ts';
import { streamBytes } from '../tools/backup.ts';
import { describeEntry } from './sample-store.ts';

export interface DescribedBackup {
  readonly header: { readonly buckets: readonly object[] };
  readonly writes: Record<string, unknown[]>;
}

/** Reads and verifies a backup, and converts it to plain JSON. */
export async function describeBackup(bytes: Uint8Array): Promise<DescribedBackup> {
  const { header, chunks } = await readBackup(streamBytes(bytes));
  const writes: DescribedBackup['writes'] = {};
  for await (const { bucket, cells } of chunks) {
    const earlier = writes[bucket.name] ?? [];
    writes[bucket.name] = [...earlier, ...cells.flat().map(describeEntry)];
  }
  return { header: JSON.parse(encodeHeader(header).toString()) as DescribedBackup['header'], writes };
}
