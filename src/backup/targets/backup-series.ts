import { RumeurError } from '../../model/base/errors.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { type BackupHeader, listOmitted } from '../format/header.ts';
import { readHeader, verifyBackup } from '../format/read-backup.ts';
import { createBackupName, isFromFuture, parseBackupName } from './backup-name.ts';
import { listTarget } from './locations.ts';
import type { Target } from './target.ts';

/** The age at which an unfinished backup from outside the series is assumed to be abandoned. */
const ABANDONED_AFTER_MS = 24 * 3_600_000;

interface AddedBackup {
  readonly name: string;
  readonly header: BackupHeader;
}

type Requirement = (header: BackupHeader) => boolean;

const isComplete: Requirement = (header) => listOmitted(header).length === 0;

/** Whether the backup is certain to have the writes of every peer, unlike one from a side of a partition. */
const isConfirmed: Requirement = ({ unreachable, unconfirmed }) =>
  unreachable.length === 0 && unconfirmed.length === 0;

function hasBucket(header: BackupHeader, bucket: string): boolean {
  if (listOmitted(header).includes(bucket)) return false;
  return header.buckets.some(({ name }) => toUserName(name) === bucket);
}

/** Lists what a backup lacks. Retention keeps the newest backup that meets each of these requirements. */
function listUnmet(header: BackupHeader): Requirement[] {
  const forBuckets = listOmitted(header).map(
    (bucket): Requirement =>
      (other) =>
        hasBucket(other, bucket),
  );
  return [isComplete, isConfirmed, ...forBuckets].filter((isMet) => !isMet(header));
}

/** The scheduled backups of one cluster in a target. It never deletes a complete file outside the series. */
export class BackupSeries {
  readonly #target: Target;
  readonly #cluster: string;
  readonly #series: string;

  constructor(target: Target, cluster: string, series: string) {
    this.#target = target;
    this.#cluster = cluster;
    this.#series = series;
  }

  /**
   * Call it before backing up an empty cluster. A restore selects the newest backup, which would be empty.
   * @throws RumeurError `INVALID_STATE` if the target has a backup of a cluster with this name
   */
  async requireNoBackups(): Promise<void> {
    const backups = await listTarget(this.#target);
    const last = backups.findLast(({ cluster }) => cluster === this.#cluster);
    if (last) {
      throw new RumeurError('INVALID_STATE', `the cluster has no keys, but ${last.location} exists`, {
        hint: 'restore that backup if the data was lost; backups resume when the cluster has a key',
      });
    }
  }

  /** Removes the partial files of interrupted backups. It skips recent ones, which may still be in progress. */
  async removePartial(now: number, everyMs: number): Promise<void> {
    for (const { name, remove } of await this.#target.listPartial()) {
      const parsed = parseBackupName(name);
      if (parsed?.cluster !== this.#cluster) continue;
      const maxAgeMs = parsed.series === this.#series ? everyMs : ABANDONED_AFTER_MS;
      const isTooOld = now - parsed.createdAt > maxAgeMs;
      // A file from a clock that was far ahead would otherwise stay until its date.
      const isFarAhead = parsed.createdAt - now > ABANDONED_AFTER_MS;
      if (isTooOld || isFarAhead) await remove();
    }
  }

  /**
   * Stores a backup, reads it back and verifies it. Removes a backup that it could not verify.
   * @param guard wraps the upload and the download, so that the caller can interrupt them
   */
  async add(
    createdAt: number,
    bytes: AsyncIterable<Uint8Array>,
    guard: (bytes: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>,
  ): Promise<AddedBackup> {
    const name = createBackupName({ cluster: this.#cluster, createdAt, series: this.#series });
    await this.#target.write(name, guard(bytes));
    try {
      const stored = guard(this.#target.read(name));
      const { header } = await verifyBackup(stored);
      return { name, header };
    } catch (error) {
      // The caller reports the first error, which is the more useful one.
      await this.#target.remove(name).catch(() => undefined);
      throw error;
    }
  }

  /** Whether the series has a backup that began after `time`, apart from those from the future. */
  async hasBackupAfter(time: number, now: number): Promise<boolean> {
    const backups = await this.#listNewestFirst(now);
    return backups.some(({ createdAt }) => createdAt > time);
  }

  /**
   * Deletes the oldest backups until `keep` remain. It keeps `added`, even if the clock has gone back. If that
   * backup lacks data, the newest backups with that data stay too.
   */
  async deleteOldest(added: AddedBackup, keep: number, now = Date.now()): Promise<void> {
    const backups = await this.#listNewestFirst(now);
    const others = backups.map(({ name }) => name).filter((name) => name !== added.name);
    const keptBesidesAdded = keep - 1;
    const oldest = others.slice(keptBesidesAdded);
    if (oldest.length === 0) return;
    const needed = await this.#findNeeded(added.header, others);
    const failures: unknown[] = [];
    for (const name of oldest) {
      if (needed.has(name)) continue;
      // One undeletable backup must not prevent deleting the others.
      await this.#target.remove(name).catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  }

  /** A backup from the future has an unknown age, so it is not deleted and displaces no other. */
  async #listNewestFirst(now: number): ReturnType<typeof listTarget> {
    const backups = await listTarget(this.#target);
    const inSeries = backups.filter(
      ({ cluster, series }) => cluster === this.#cluster && series === this.#series,
    );
    return inSeries.filter((backup) => !isFromFuture(backup, now)).reverse();
  }

  async #findNeeded(added: BackupHeader, newestFirst: readonly string[]): Promise<Set<string>> {
    const needed = new Set<string>();
    let unmet = listUnmet(added);
    for (const name of newestFirst) {
      if (unmet.length === 0) break;
      const header = await readHeader(this.#target.read(name)).catch(ignoreDamaged);
      if (!header) continue;
      const remaining = unmet.filter((isMet) => !isMet(header));
      if (remaining.length < unmet.length) needed.add(name);
      unmet = remaining;
    }
    return needed;
  }
}

/** After any other error, the backup may be the last complete one, so nothing is deleted. */
function ignoreDamaged(error: unknown): undefined {
  if (error instanceof RumeurError && error.code === 'BACKUP_INVALID') return undefined;
  throw error;
}
