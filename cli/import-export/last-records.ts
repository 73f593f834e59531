import { DuplicateKeys } from './duplicate-keys.ts';

/**
 * Selects the last record of each key, for an import that writes each key once. Call `add` in a first pass
 * over the input, then `finish`, and then `isSuperseded` in the second pass. The caller must call `close`.
 */
export class LastRecords {
  readonly #keys = new DuplicateKeys();
  #lastIndex = 0;
  #superseded = new Uint8Array();

  /** @param index the position of the record in the input. Unlike a line number, it is unique. */
  add(bucket: string, key: string, index: number): void {
    this.#keys.add(key, index, bucket);
    this.#lastIndex = index;
  }

  finish(): void {
    this.#superseded = new Uint8Array(this.#lastIndex);
    for (const { earlierLine } of this.#keys.list()) this.#superseded[earlierLine] = 1;
  }

  isSuperseded(index: number): boolean {
    return this.#superseded[index] === 1;
  }

  close(): void {
    this.#keys.close();
  }
}
