import { RumeurError } from '../../model/base/errors.js';
import type { BackupHeader } from '../format/header.js';
import { verifyBackup } from '../format/read-backup.js';
import { createBackupName, isFromFuture, parseBackupName } from './backup-name.js';
import { listTarget } from './locations.js';
import type { Target } from './target.js';

/** The age at which an unfinished backup from outside the series is assumed to be abandoned. */
const ABANDONED_AFTER_MS = 24 * 3_600_000;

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
  ): Promise<{ name: string; header: BackupHeader }> {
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

  /**
   * Deletes the oldest backups until `keep` remain. It keeps `added`, even if the clock has gone back. A
   * backup from the future has an unknown age, so it is not deleted and displaces no other.
   */
  async deleteOldest(added: string, keep: number, now = Date.now()): Promise<void> {
    const backups = await listTarget(this.#target);
    const inSeries = backups.filter(
      ({ cluster, series }) => cluster === this.#cluster && series === this.#series,
    );
    const deletable = inSeries.filter((backup) => backup.name !== added && !isFromFuture(backup, now));
    const newestFirst = deletable.toReversed();
    const keptBesidesAdded = keep - 1;
    const failures: unknown[] = [];
    for (const { name } of newestFirst.slice(keptBesidesAdded)) {
      // One undeletable backup must not prevent deleting the others.
      await this.#target.remove(name).catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  }
}
