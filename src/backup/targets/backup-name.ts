import { randomBytes } from 'node:crypto';
import { unescape } from 'node:querystring';

export const BACKUP_EXTENSION = '.backup';

/** The fields of a backup's file name. Listing and retention use only these, and open no file. */
export interface BackupName {
  readonly cluster: string;
  /** When the backup began, in milliseconds since 1970 on the peer's clock. */
  readonly createdAt: number;
  /** The series of scheduled backups that it belongs to, as 8 hex digits. A manual backup has none. */
  readonly series?: string;
}

/** An ISO time without colons, such as `2026-01-31T120000.000Z`. */
const TIME = String.raw`(?<dateAndHour>\d{4}-\d\d-\d\dT\d\d)(?<minute>\d\d)(?<second>\d\d\.\d{3}Z)`;
const OPTIONAL_SERIES = '(?:scheduled-(?<series>[0-9a-f]{8})-)?';
const RANDOM_DIGITS = '[0-9a-f]{4}';
const NAME = new RegExp(`^(?<cluster>.+)-${TIME}-${OPTIONAL_SERIES}${RANDOM_DIGITS}\\.backup$`);

/** Returns a name such as `shop-2026-01-31T120000.000Z-9c1e.backup`. It ends with random digits. */
export function createBackupName({ cluster, createdAt, series }: BackupName): string {
  const time = new Date(createdAt).toISOString().replaceAll(':', '');
  const kind = series === undefined ? '' : `scheduled-${series}-`;
  const random = randomBytes(2).toString('hex');
  return `${encodeURIComponent(cluster)}-${time}-${kind}${random}${BACKUP_EXTENSION}`;
}

/** Returns `undefined` for a name that {@link createBackupName} did not create. */
export function parseBackupName(name: string): BackupName | undefined {
  const parts = NAME.exec(name)?.groups;
  if (!parts) return undefined;
  const { cluster = '', dateAndHour, minute, second, series } = parts;
  const createdAt = Date.parse([dateAndHour, minute, second].join(':'));
  if (Number.isNaN(createdAt)) return undefined;
  const parsed = { cluster: unescape(cluster), createdAt };
  return series === undefined ? parsed : { ...parsed, series };
}

/** A smaller difference between the clocks of two machines is not treated as a wrong clock. */
export const CLOCK_TOLERANCE_MS = 60_000;

/** A future date means that the writer's or the reader's clock is wrong, so the backup's age is unknown. */
export const isFromFuture = ({ createdAt }: BackupName, now: number): boolean =>
  createdAt > now + CLOCK_TOLERANCE_MS;
