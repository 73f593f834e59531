import { formatNumber } from '../../src/reporting/format.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { type BucketName, isSystemBucket } from '../../src/model/base/ids.ts';
import { parseStoredName, toQualifiedName } from '../../src/model/placement/stored-names.ts';
import { type StoreReport, verifyStore } from '../../src/storage/offline-maintenance.ts';
import { colors } from '../format/colors.ts';
import type { CliSession } from '../cli-session.ts';
import { formatTable } from '../format/table.ts';
import { TransferProgress } from '../import-export/progress.ts';

/** Returns the config's data directory. @throws RumeurError `CONFIG_INVALID` for an in-memory peer */
async function requireDataDir(cliSession: CliSession, hint: string): Promise<string> {
  const { name, storage, dataDir } = await cliSession.config();
  if (storage !== 'memory') return dataDir;
  throw new RumeurError('CONFIG_INVALID', `${name} keeps its data in memory`, { hint });
}

/**
 * Checks the config's data directory.
 * @throws RumeurError `IN_USE` while the peer is running, `CONFIG_INVALID` for an in-memory peer,
 *   `BUCKET_UNKNOWN`, `DISK_FAILED`
 */
export async function checkStore(cliSession: CliSession): Promise<StoreReport> {
  const { bucket } = cliSession.options;
  const dataDir = await requireDataDir(
    cliSession,
    'verify without --store compares a running peer with the others',
  );
  const { buckets, problems } = await scanStore(dataDir);
  const shown = Object.entries(buckets).filter(([name]) => !isSystemBucket(name));
  const report = { buckets: Object.fromEntries(shown), problems };
  if (bucket === undefined) return report;
  // The report has one row for each stored copy, so a name can select several shards or definitions.
  const found = shown.filter(([stored]) => {
    const ref = parseStoredName(stored as BucketName);
    return bucket === ref.name || bucket === toQualifiedName(ref);
  });
  if (found.length > 0) return { ...report, buckets: Object.fromEntries(found) };
  // Do not report an unknown bucket if the store is corrupt, because the corruption may be why the bucket is
  // missing.
  if (report.problems.length > 0) return { ...report, buckets: {} };
  throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket '${bucket}' in ${dataDir}`);
}

async function scanStore(dataDir: string): Promise<StoreReport> {
  let progress: TransferProgress | undefined;
  try {
    return await verifyStore(dataDir, (done, total) => {
      progress ??= new TransferProgress({ label: 'verify', total, unit: 'bytes' });
      progress.update(done, done);
    });
  } catch (error) {
    if (!(error instanceof RumeurError) || error.code !== 'IN_USE') throw error;
    throw new RumeurError('IN_USE', error.message, {
      cause: error,
      hint: 'stop the peer first. To compare the running peer with other peers instead, omit --store',
    });
  } finally {
    progress?.end();
  }
}

export function formatStoreReport({ buckets, problems }: StoreReport): string {
  const rows = Object.entries(buckets).map(([bucket, { keys, entries, tombstones, copy = 'complete' }]) => [
    copy === 'complete' ? bucket : `${bucket} (${copy})`,
    ...[keys, entries, tombstones].map(formatNumber),
  ]);
  const advice =
    'when the peer reads the corrupt data, it starts a new store, fetches data from other peers and restores the writes that they lack';
  const found = problems.map(({ file, at }) => `${file}: corrupt at byte ${at}`);
  const parts: string[] = [];
  if (rows.length > 0) parts.push(formatTable(['bucket', 'keys', 'entries', 'tombstones'], rows).trimEnd());
  if (problems.length > 0) parts.push(colors.red(found.join('\n')), advice);
  else parts.push(colors.green('the store is intact'));
  return `${parts.join('\n\n')}\n`;
}
