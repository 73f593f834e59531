import { appendFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { TrustStore } from '../model/security/trust-store.js';
import type { Signer } from '../model/security/key-fingerprint.js';
import { toDiskError } from '../storage/disk-errors.js';
import { PRIVATE_FILE, readOrCreate } from './key-files.js';

/**
 * Persists the trust store in a file next to the peer's key, one record per line. This separate file lets a
 * peer authenticate members and remember evictions even if its data store is corrupt or in memory. The
 * records need no checksums, because their signatures detect corruption.
 */
export class TrustStoreFile {
  readonly trustStore: TrustStore;
  readonly #path: string;
  #saved: number;
  #saving: Promise<unknown> = Promise.resolve();

  private constructor(path: string, trustStore: TrustStore) {
    this.trustStore = trustStore;
    this.#path = path;
    this.#saved = trustStore.records.length;
  }

  static async open(path: string, signer: Signer, onGrowth: () => void): Promise<TrustStoreFile> {
    const text = await readOrCreate(path, () => '');
    const lines = text.split('\n').filter((line) => line !== '');
    return new TrustStoreFile(path, new TrustStore(signer, lines, onGrowth));
  }

  /**
   * Resolves when all records so far are on disk.
   * @throws RumeurError `DISK_FULL`, `DISK_FAILED`; the next call retries
   */
  save(): Promise<void> {
    const saved = this.#saving.then(() => this.#append());
    // The next save waits for this one, whether it succeeds or fails.
    this.#saving = Promise.allSettled([saved]);
    return saved;
  }

  async #append(): Promise<void> {
    const records = this.trustStore.records.slice(this.#saved);
    if (records.length === 0) return;
    try {
      // Write the newline before each record, because a crash may have left the previous line incomplete.
      const text = records.map(({ json }) => `\n${json}`).join('');
      await appendFile(this.#path, text, PRIVATE_FILE);
    } catch (error) {
      throw toDiskError(error, dirname(this.#path));
    }
    this.#saved += records.length;
  }
}
