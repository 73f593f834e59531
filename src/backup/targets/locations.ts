/**
 * Resolves the location of a backup: a file, a directory, or `s3://bucket/prefix`. A path is a directory if
 * it exists as one or ends with a slash. An S3 URL is a prefix unless it ends with `.backup`.
 *
 * Pass only locations from the command line or the config of this process. A location from a request would
 * let a remote caller read and write the files of a peer.
 */
import { stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { RumeurError } from '../../model/base/errors.js';
import { BACKUP_EXTENSION, type BackupName, createBackupName, parseBackupName } from './backup-name.js';
import { DirectoryTarget } from './directory-target.js';
import type { Target } from './target.js';

export interface Destination {
  /**
   * Stores a backup atomically, and returns its path or URL. If `bytes` throws, nothing is stored and the
   * error is rethrown. To cancel a backup, make `bytes` throw.
   */
  write(bytes: AsyncIterable<Uint8Array>): Promise<string>;
}

export interface Source {
  /** The path or URL of the backup, which is never a directory. */
  readonly location: string;
  /** The size in bytes, if known. */
  readonly size: number | undefined;
  /** Reads the backup from its first byte. It can be called repeatedly. */
  read(): AsyncIterable<Uint8Array>;
}

interface ListedBackup extends BackupName {
  readonly name: string;
  readonly location: string;
  /** The size in bytes. */
  readonly size: number;
}

/** Opens a location as a directory or an S3 prefix. */
export async function openTarget(location: string): Promise<Target> {
  if (isS3(location)) return new (await import('./s3-target.js')).S3Target(location);
  if (!/^\w{2,}:\/\//.test(location)) return new DirectoryTarget(location);
  throw new RumeurError('ARGUMENT_INVALID', 'a backup location must be a path or s3://bucket/prefix', {
    hint: 'for other storage with an S3 interface, pass its URL in AWS_ENDPOINT_URL',
  });
}

/** @param cluster the cluster name. It is the prefix of the file name if `location` is a directory. */
export async function openDestination(location: string, cluster = 'rumeur'): Promise<Destination> {
  const { target, file } = await resolveLocation(location);
  return {
    async write(bytes) {
      const name = file ?? createBackupName({ cluster, createdAt: Date.now() });
      await target.write(name, bytes);
      return target.locate(name);
    },
  };
}

/**
 * Opens a backup, or the newest backup in a directory.
 *
 * @param cluster selects the backups of this cluster, if the directory has backups of several clusters
 * @throws RumeurError `NOT_FOUND` if there is no backup; `ARGUMENT_INVALID` if the cluster is ambiguous
 */
export async function openSource(location: string, cluster?: string): Promise<Source> {
  const { target, file } = await resolveLocation(location);
  const { name, size } =
    file === undefined
      ? selectNewest(await listTarget(target), location, cluster)
      : { name: file, size: (await stat(location).catch(() => undefined))?.size };
  return { location: target.locate(name), size, read: () => target.read(name) };
}

/** Lists the backups in a directory or under an S3 prefix, oldest first. It skips files with other names. */
export async function listBackups(location: string): Promise<ListedBackup[]> {
  return listTarget(await openTarget(location));
}

/** Like {@link listBackups}, for an open target. */
export async function listTarget(target: Target): Promise<ListedBackup[]> {
  const backups = (await target.list()).flatMap((file) => {
    const parsed = parseBackupName(file.name);
    return parsed ? { ...file, ...parsed, location: target.locate(file.name) } : [];
  });
  return backups.sort((a, b) => a.createdAt - b.createdAt);
}

const isS3 = (location: string): boolean => location.startsWith('s3://');

async function resolveLocation(location: string): Promise<{ target: Target; file?: string }> {
  const isDirectory = isS3(location)
    ? !location.endsWith(BACKUP_EXTENSION) || dirname(location) === 's3:'
    : location.endsWith('/') || (await stat(location).catch(() => undefined))?.isDirectory() === true;
  if (isDirectory) return { target: await openTarget(location) };
  return { target: await openTarget(dirname(location)), file: basename(location) };
}

function selectNewest(backups: ListedBackup[], location: string, cluster?: string): ListedBackup {
  const clusters = [...new Set(backups.map((backup) => backup.cluster))];
  const newest = backups.findLast((backup) => clusters.length === 1 || backup.cluster === cluster);
  if (newest) return newest;
  if (clusters.length === 0)
    throw new RumeurError('NOT_FOUND', `there is no backup in ${location}`, {
      hint: 'check the location; if you chose the name of the backup yourself, pass its full path',
    });
  const message = `${location} has backups of the clusters ${clusters.join(', ')}`;
  const hint = 'pass the full path of one backup; "backup list" shows them';
  throw new RumeurError('ARGUMENT_INVALID', message, { hint });
}
