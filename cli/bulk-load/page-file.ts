import { randomUUID } from 'node:crypto';
import { appendFileSync, closeSync, openSync, readSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { isUndeletable } from '../../src/storage/optional-file-features.ts';

const PRIVATE_FILE_MODE = 0o600;
/** Each page starts with its size. */
const SIZE_BYTES = 4;

/**
 * Keeps pages of JSON values outside the memory. Its temporary file is unlinked at once, so that a killed process
 * leaves nothing behind. The caller must call `close`.
 */
export class PageFile<Item> {
  #file: number | undefined;
  #end = 0;

  /** The position of the next page. */
  get end(): number {
    return this.#end;
  }

  /** @throws RumeurError `DISK_FAILED` */
  append(items: readonly Item[]): void {
    const page = Buffer.from(JSON.stringify(items));
    const size = Buffer.alloc(SIZE_BYTES);
    size.writeUInt32LE(page.length);
    try {
      this.#file ??= openUnlinkedFile();
      appendFileSync(this.#file, size);
      appendFileSync(this.#file, page);
    } catch (cause) {
      const message = `cannot write a temporary file in ${tmpdir()}: ${toRumeurError(cause).message}`;
      throw new RumeurError('DISK_FAILED', message, {
        cause,
        hint: 'set TMPDIR to a directory with free space',
      });
    }
    this.#end += SIZE_BYTES + page.length;
  }

  /** Yields the pages between two values of `end`. */
  *read(start = 0, end = this.#end): Generator<Item[], void> {
    let position = start;
    while (this.#file !== undefined && position < end) {
      const size = Buffer.alloc(SIZE_BYTES);
      position += readSync(this.#file, size, { position });
      const page = Buffer.alloc(size.readUInt32LE());
      position += readSync(this.#file, page, { position });
      yield JSON.parse(page.toString()) as Item[];
    }
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
  }
}

function openUnlinkedFile(): number {
  const path = join(tmpdir(), `rumeur-pages-${randomUUID()}`);
  const file = openSync(path, 'ax+', PRIVATE_FILE_MODE);
  try {
    unlinkSync(path);
  } catch (error) {
    if (!isUndeletable(error)) throw error;
  }
  return file;
}
