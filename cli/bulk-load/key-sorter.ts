import { randomUUID } from 'node:crypto';
import { appendFileSync, closeSync, openSync, readSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import TinyQueue from 'tinyqueue';
import { compareUtf8 } from '../../src/model/base/compare-utf8.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { isUndeletable } from '../../src/storage/optional-file-features.ts';

const MAX_RUN_BYTES = 16 * 2 ** 20;
/** The estimated heap bytes of a key, apart from its characters. */
const KEY_OVERHEAD_BYTES = 48;
const KEYS_PER_PAGE = 1000;
const PRIVATE_FILE_MODE = 0o600;

/**
 * Sorts keys by their UTF-8 bytes with an external merge sort. Sorted runs go to a temporary file, which is
 * unlinked at once so that a killed process leaves nothing behind. The caller must call `close`.
 */
export class KeySorter {
  readonly #maxRunBytes: number;
  readonly #runs: Iterator<string, void>[] = [];
  #keys: string[] = [];
  #bytes = 0;
  #file: number | undefined;
  #fileBytes = 0;

  constructor(maxRunBytes = MAX_RUN_BYTES) {
    this.#maxRunBytes = maxRunBytes;
  }

  /** @throws RumeurError `DISK_FAILED` */
  add(key: string): void {
    this.#keys.push(key);
    this.#bytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#bytes < this.#maxRunBytes) return;
    try {
      this.#writeRun(this.#keys.sort(compareUtf8));
    } catch (cause) {
      const message = `cannot sort the keys in ${tmpdir()}: ${toRumeurError(cause).message}`;
      throw new RumeurError('DISK_FAILED', message, {
        cause,
        hint: 'set TMPDIR to a directory with free space',
      });
    }
    this.#keys = [];
    this.#bytes = 0;
  }

  #writeRun(keys: readonly string[]): void {
    if (this.#file === undefined) {
      const path = join(tmpdir(), `rumeur-keys-${randomUUID()}`);
      this.#file = openSync(path, 'ax+', PRIVATE_FILE_MODE);
      try {
        unlinkSync(path);
      } catch (error) {
        if (!isUndeletable(error)) throw error;
      }
    }
    const start = this.#fileBytes;
    const sizes: number[] = [];
    for (let i = 0; i < keys.length; i += KEYS_PER_PAGE) {
      const page = Buffer.from(JSON.stringify(keys.slice(i, i + KEYS_PER_PAGE)));
      appendFileSync(this.#file, page);
      sizes.push(page.length);
      this.#fileBytes += page.length;
    }
    this.#runs.push(readRun(this.#file, start, sizes));
  }

  /** Yields all keys in order. It can be called once. */
  *sorted(): Generator<string, undefined> {
    const heads = new TinyQueue<{ key: string; run: Iterator<string, void> }>([], (a, b) =>
      compareUtf8(a.key, b.key),
    );
    const advance = (run: Iterator<string, void>): void => {
      const { done, value } = run.next();
      if (done !== true) heads.push({ key: value, run });
    };
    const inMemoryRun = this.#keys.sort(compareUtf8).values();
    for (const run of [...this.#runs, inMemoryRun]) advance(run);
    for (let head = heads.pop(); head; head = heads.pop()) {
      yield head.key;
      advance(head.run);
    }
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
  }
}

function* readRun(file: number, start: number, sizes: readonly number[]): Generator<string, void> {
  let position = start;
  for (const size of sizes) {
    const page = Buffer.alloc(size);
    position += readSync(file, page, 0, size, position);
    yield* JSON.parse(page.toString()) as string[];
  }
}
