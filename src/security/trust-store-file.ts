import { appendFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { RumeurError } from '../model/base/errors.ts';
import { hasUnreleasedFormat } from '../model/security/trust-statement-schemas.ts';
import { TrustStore } from '../model/security/trust-store.ts';
import type { Signer } from '../model/security/key-fingerprint.ts';
import { toDiskError } from '../storage/disk-errors.ts';
import { PRIVATE_FILE, readOrCreate, writeAtomically } from './key-files.ts';
import type { SignedRecord } from '../model/security/signed-record.ts';

/** Discarded records stay in the file until it has this many lines per record of the store. */
const REWRITE_RATIO = 1.25;

/**
 * Persists the trust store in a file next to the peer's key, one record per line. This separate file lets a
 * peer authenticate members and remember evictions even if its data store is corrupt or in memory. The
 * records need no checksums, because their signatures detect corruption.
 */
export class TrustStoreFile {
  readonly trustStore: TrustStore;
  readonly #path: string;
  /** The ids of the records in the file, and the version of the store when they were written. */
  #savedIds: Set<string>;
  #savedVersion: number;
  #saving: Promise<unknown> = Promise.resolve();

  private constructor(path: string, trustStore: TrustStore) {
    this.trustStore = trustStore;
    this.#path = path;
    this.#savedIds = new Set(trustStore.records.map(({ id }) => id));
    this.#savedVersion = trustStore.version;
  }

  /** @throws RumeurError `CONFIG_INVALID` */
  static async open(path: string, signer: Signer, onChanged: () => void): Promise<TrustStoreFile> {
    const text = await readOrCreate(path, () => '');
    const lines = text.split('\n').filter((line) => line !== '');
    if (lines.some(hasUnreleasedFormat)) {
      throw new RumeurError('CONFIG_INVALID', `${path} has the trust records of an unreleased version`, {
        hint: 'nothing was changed. Export the data with the version that wrote it, and start this peer in an empty directory. Invite only peers that you trust fully',
      });
    }
    return new TrustStoreFile(path, new TrustStore(signer, lines, onChanged));
  }

  /**
   * Resolves when all records so far are on disk.
   * @throws RumeurError `DISK_FULL`, `DISK_FAILED`; the next call retries
   */
  save(): Promise<void> {
    const saved = this.#saving.then(() => this.#write());
    // The next save waits for this one, whether it succeeds or fails.
    this.#saving = Promise.allSettled([saved]);
    return saved;
  }

  async #write(): Promise<void> {
    if (this.#savedVersion === this.trustStore.version) return;
    const { records, version } = this.trustStore;
    const added = records.filter(({ id }) => !this.#savedIds.has(id));
    const lineCount = this.#savedIds.size + added.length;
    try {
      if (lineCount > records.length * REWRITE_RATIO) await this.#rewrite(records);
      else if (added.length > 0) await this.#append(added);
    } catch (error) {
      throw toDiskError(error, dirname(this.#path));
    }
    this.#savedVersion = version;
  }

  async #append(records: readonly SignedRecord[]): Promise<void> {
    await appendFile(this.#path, formatLines(records), PRIVATE_FILE);
    for (const { id } of records) this.#savedIds.add(id);
  }

  async #rewrite(records: readonly SignedRecord[]): Promise<void> {
    await writeAtomically(this.#path, formatLines(records));
    this.#savedIds = new Set(records.map(({ id }) => id));
  }
}

/** The newline precedes each record, because a crash may have left the previous line incomplete. */
const formatLines = (records: readonly SignedRecord[]): string =>
  records.map(({ json }) => `\n${json}`).join('');
