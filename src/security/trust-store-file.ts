import { appendFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Register } from '../model/security/trust-store.js';
import type { Signer } from '../model/security/signer.js';
import { toDiskError } from '../storage/disk-errors.js';
import { PRIVATE, readOrMake } from './key-files.js';

/**
 * A register, and its copy beside the key: a record a line. A peer whose store is damaged, or in memory, must know the members
 * before they can bring it the rest, and must not have forgotten an eviction. The signatures are the checksums.
 */
export class RegisterFile {
  readonly register: Register;
  readonly #path: string;
  #saved: number;
  #saving: Promise<unknown> = Promise.resolve();

  private constructor(path: string, register: Register) {
    this.register = register;
    this.#path = path;
    this.#saved = register.records.length;
  }

  static async open(path: string, signer: Signer, onGrowth: () => void): Promise<RegisterFile> {
    const lines = (await readOrMake(path, () => '')).split('\n').filter((line) => line !== '');
    return new RegisterFile(path, new Register(signer, lines, onGrowth));
  }

  /** Resolves when all records so far are on the disk. @throws RumeurError `DISK_FULL`, `DISK_FAILED`; the next call tries again */
  save(): Promise<void> {
    const saved = this.#saving.then(() => this.#append());
    this.#saving = Promise.allSettled([saved]);
    return saved;
  }

  async #append(): Promise<void> {
    const records = this.register.records.slice(this.#saved);
    if (records.length === 0) return;
    try {
      // The break comes first: the line before may be torn.
      await appendFile(this.#path, records.map(({ json }) => `\n${json}`).join(''), PRIVATE);
    } catch (error) {
      throw toDiskError(error, dirname(this.#path));
    }
    this.#saved += records.length;
  }
}
