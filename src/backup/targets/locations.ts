/**
 * Resolves the location of a backup: a file, a directory, or `s3://bucket/prefix`. A path is a directory if
 * it exists as one or ends with a separator. An S3 URL is a prefix unless it ends with `.backup`.
 *
 * Pass only locations from the command line or the config of this process. A location from a request would
 * let a remote caller read and write the files of a peer.
 */
import { stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import {
  BACKUP_EXTENSION,
  type BackupName,
  CLOCK_TOLERANCE_MS,
  createBackupName,
  isFromFuture,
  parseBackupName,
} from './backup-name.ts';
import { DirectoryTarget } from './directory-target.ts';
import type { StoredFile, Target } from './target.ts';
import { endsWithSeparator } from './atomic-file.ts';
import { isUrl } from '../../model/base/address-checks.ts';

export interface Destination {
  /**
   * Stores a backup atomically, and returns its path or URL. If `bytes` throws, nothing is stored and the
   * error is rethrown.
   * @param createdAt the time for the file name, in milliseconds since 1970. Default: now.
   */
  write(bytes: AsyncIterable<Uint8Array>, createdAt?: number): Promise<string>;
}

export interface Source {
  /** The path or URL of the backup, which is never a directory. */
  readonly location: string;
  /** The size in bytes, if known. */
  readonly size: number | undefined;
  /** Set if another backup in the directory may be newer. The caller must show it. */
  readonly warning?: string | undefined;
  /** Reads the backup from its first byte. It can be called repeatedly. */
  read(): AsyncIterable<Uint8Array>;
}

interface ListedBackup extends BackupName, StoredFile {
  readonly location: string;
}

/**
 * Opens a location as a directory or an S3 prefix, without accessing it.
 *
 * @param signal cancels the requests to S3. A call to a file system cannot be cancelled.
 * @throws RumeurError `ARGUMENT_INVALID`, `CONFIG_INVALID`
 */
export async function openTarget(location: string, signal?: AbortSignal): Promise<Target> {
  if (isS3(location)) {
    const { S3Target } = await import('./s3-target.ts');
    return S3Target.open(location, { signal });
  }
  if (!isUrl(location)) return new DirectoryTarget(location);
  throw invalidArgument(
    'a backup location must be a path or s3://bucket/prefix',
    'for other storage with an S3 interface, pass its URL in AWS_ENDPOINT_URL',
  );
}

/** @param cluster the cluster name. It is the prefix of the file name if `location` is a directory. */
export async function openDestination(
  location: string,
  cluster = 'rumeur',
  signal?: AbortSignal,
): Promise<Destination> {
  const { target, file } = await resolveLocation(location, signal);
  return {
    async write(bytes, createdAt = Date.now()) {
      const name = file ?? createBackupName({ cluster, createdAt });
      await target.write(name, bytes);
      return target.locate(name);
    },
  };
}

/**
 * Opens a backup, or the newest backup in a directory.
 *
 * @param cluster selects the backups of this cluster, if the directory has backups of several clusters
 * @throws RumeurError `NOT_FOUND` if there is no backup; `ARGUMENT_INVALID` if the cluster is ambiguous;
 *   `CLOCK_DRIFT` if a date in the future hides which backup is the newest
 */
export async function openSource(location: string, cluster?: string): Promise<Source> {
  const { target, file } = await resolveLocation(location);
  if (file !== undefined) {
    const info = await stat(location).catch(() => undefined);
    return { location: target.locate(file), size: info?.size, read: () => target.read(file) };
  }
  const backups = await listTarget(target);
  const newest = selectNewest(backups, location, cluster);
  const clusterBackups = backups.filter((backup) => backup.cluster === newest.cluster);
  requireKnownOrder(newest, clusterBackups);
  const warning = describeLaterArrival(newest, clusterBackups);
  return { location: newest.location, size: newest.size, warning, read: () => target.read(newest.name) };
}

/** Lists the backups in a directory or under an S3 prefix, oldest first. It skips files with other names. */
export async function listBackups(location: string): Promise<ListedBackup[]> {
  return listTarget(await openTarget(location));
}

/** Like {@link listBackups}, for an open target. */
export async function listTarget(target: Target): Promise<ListedBackup[]> {
  const files = await target.list();
  const backups = files.flatMap((file) => {
    const parsed = parseBackupName(file.name);
    return parsed ? { ...file, ...parsed, location: target.locate(file.name) } : [];
  });
  return backups.sort((a, b) => a.createdAt - b.createdAt);
}

const isS3 = (location: string): boolean => location.startsWith('s3://');

async function isDirectory(location: string): Promise<boolean> {
  if (isUrl(location)) {
    const [, bucketAndKey = ''] = location.split('://');
    const isBucketRoot = !bucketAndKey.includes('/');
    return isBucketRoot || !location.endsWith(BACKUP_EXTENSION);
  }
  if (endsWithSeparator(location)) return true;
  const info = await stat(location).catch(() => undefined);
  return info?.isDirectory() ?? false;
}

async function resolveLocation(
  location: string,
  signal?: AbortSignal,
): Promise<{ target: Target; file?: string }> {
  if (await isDirectory(location)) return { target: await openTarget(location, signal) };
  return { target: await openTarget(dirname(location), signal), file: basename(location) };
}

function selectNewest(backups: ListedBackup[], location: string, cluster?: string): ListedBackup {
  const clusters = [...new Set(backups.map((backup) => backup.cluster))];
  // The name of the cluster matters only if the location has backups of several clusters.
  const candidates = clusters.length === 1 ? backups : backups.filter((backup) => backup.cluster === cluster);
  const newest = candidates.at(-1);
  if (newest) return newest;
  if (clusters.length === 0) {
    throw new RumeurError('NOT_FOUND', `there is no backup in ${location}`, {
      hint: 'check the location; if you chose the name of the backup yourself, pass its full path',
    });
  }
  const message = `${location} has backups of the clusters ${clusters.join(', ')}`;
  const hint = 'pass the full path of one backup; "backup list" shows them';
  throw invalidArgument(message, hint);
}

/** Skipping a backup from the future is no safer than taking it, because the local clock may be behind. */
function requireKnownOrder(newest: ListedBackup, backups: readonly ListedBackup[]): void {
  const now = Date.now();
  const plausible = backups.findLast((backup) => !isFromFuture(backup, now));
  if (plausible === undefined || plausible === newest) return;
  const message = `${newest.location} is dated in the future, so it may not be the newest backup`;
  throw new RumeurError('CLOCK_DRIFT', message, {
    hint: `if the clock of this machine is right, move that backup away, or pass a full path such as ${plausible.location}`,
  });
}

/** Warns if a backup with an earlier date was stored after `newest`. One of the two dates may then be wrong. */
function describeLaterArrival(newest: ListedBackup, backups: readonly ListedBackup[]): string | undefined {
  const datedEarlier = backups.filter(({ createdAt }) => createdAt < newest.createdAt - CLOCK_TOLERANCE_MS);
  const later = datedEarlier.findLast(({ storedAt }) => storedAt > newest.storedAt);
  if (!later) return undefined;
  return `${newest.location} has the latest date, but ${later.location} was stored after it. Unless that file was copied or slow to write, a clock was wrong: pass its full path to use it`;
}
