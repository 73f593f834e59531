import { RumeurError } from '../src/model/base/errors.js';
import { isSystemBucket } from '../src/model/base/ids.js';
import { type StoreReport, verifyStore } from '../src/storage/offline-maintenance.js';
import { pc } from './format/colors.js';
import type { CliSession } from './session.js';
import { formatTable } from './format/table.js';
import { TransferProgress } from './import-export/progress.js';

/** The data directory that the config names. @throws `CONFIG_INVALID` for a peer without one */
export async function requireDataDir(session: CliSession, otherwise: string): Promise<string> {
  const { name, storage, dataDir } = await session.config();
  if (storage !== 'memory') return dataDir;
  throw new RumeurError('CONFIG_INVALID', `${name} keeps its data in memory`, { hint: otherwise });
}

/**
 * Checks the data directory that the config names.
 * @throws RumeurError `IN_USE` while its peer runs, `CONFIG_INVALID` without a data directory, `BUCKET_UNKNOWN`, `DISK_FAILED`
 */
export async function checkStore(session: CliSession): Promise<StoreReport> {
  const { bucket } = session.options;
  const dataDir = await requireDataDir(
    session,
    'verify without --store compares a running peer with the others',
  );
  const { buckets, problems } = await scanStore(dataDir);
  const shown = Object.entries(buckets).filter(([name]) => !isSystemBucket(name));
  const report = { buckets: Object.fromEntries(shown), problems };
  if (bucket === undefined) return report;
  const found = report.buckets[bucket];
  if (found) return { ...report, buckets: { [bucket]: found } };
  // What buckets there are may not be known for the damage.
  if (report.problems.length > 0) return { ...report, buckets: {} };
  throw new RumeurError('BUCKET_UNKNOWN', `there is no bucket '${bucket}' in ${dataDir}`);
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
      hint: 'stop that peer first; or compare it with the others while it runs: verify without --store',
    });
  } finally {
    progress?.end();
  }
}

/** What was found in a store, for people. */
export function formatStoreReport({ buckets, problems }: StoreReport): string {
  const rows = Object.entries(buckets).map(([bucket, { keys, entries, tombstones }]) => [
    bucket,
    ...[keys, entries, tombstones].map((number) => number.toLocaleString('en-US')),
  ]);
  const advice =
    'a peer that reads there begins a new store, fetches what others have and puts back what they lack';
  const found = problems.map(({ file, at }) => `${file}: damaged at byte ${at}`);
  const parts = [
    ...(rows.length > 0 ? [formatTable(['bucket', 'keys', 'entries', 'deletes'], rows).trimEnd()] : []),
    problems.length > 0 ? [pc.red(found.join('\n')), '', advice].join('\n') : pc.green('the store is sound'),
  ];
  return `${parts.join('\n\n')}\n`;
}
