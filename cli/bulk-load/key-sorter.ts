import TinyQueue from 'tinyqueue';
import { compareUtf8 } from '../../src/model/base/compare-utf8.ts';
import { PageFile } from './page-file.ts';

const MAX_RUN_BYTES = 16 * 2 ** 20;
/** The estimated heap bytes of a key, apart from its characters. */
const KEY_OVERHEAD_BYTES = 48;
const KEYS_PER_PAGE = 1000;

/** Sorts keys by their UTF-8 bytes with an external merge sort. The caller must call `close`. */
export class KeySorter {
  readonly #maxRunBytes: number;
  readonly #runs: Iterator<string, void>[] = [];
  readonly #file = new PageFile<string>();
  #keys: string[] = [];
  #bytes = 0;

  constructor(maxRunBytes = MAX_RUN_BYTES) {
    this.#maxRunBytes = maxRunBytes;
  }

  /** @throws RumeurError `DISK_FAILED` */
  add(key: string): void {
    this.#keys.push(key);
    this.#bytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#bytes < this.#maxRunBytes) return;
    this.#writeRun(this.#keys.sort(compareUtf8));
    this.#keys = [];
    this.#bytes = 0;
  }

  #writeRun(keys: readonly string[]): void {
    const start = this.#file.end;
    for (let i = 0; i < keys.length; i += KEYS_PER_PAGE) this.#file.append(keys.slice(i, i + KEYS_PER_PAGE));
    this.#runs.push(this.#file.read(start).flatMap((page) => page));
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
    this.#file.close();
  }
}
