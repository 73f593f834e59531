import { KeySorter } from '../bulk-load/key-sorter.ts';

/** Line numbers have this many digits, so that their texts sort in numeric order. */
const LINE_DIGITS = 12;

export interface DuplicateKey {
  readonly key: string;
  readonly line: number;
  /** The previous line with this key. */
  readonly earlierLine: number;
}

/** Finds the keys that occur twice for one bucket in a file of any size, by sorting them on disk. The caller must call `close`. */
export class DuplicateKeys {
  readonly #sorter = new KeySorter();

  /** @throws RumeurError `DISK_FAILED` */
  add(key: string, line: number, bucket = ''): void {
    // No JSON array is a prefix of another, so equal keys become neighbours. `JSON.stringify` also copies the
    // key, which would otherwise keep its chunk of the input in memory.
    this.#sorter.add(JSON.stringify([bucket, key]) + String(line).padStart(LINE_DIGITS));
  }

  /** Call it once, after the last `add`. */
  *list(): Generator<DuplicateKey> {
    let previousKey = '';
    let previousEntry = '';
    for (const entry of this.#sorter.sorted()) {
      const key = entry.slice(0, -LINE_DIGITS);
      if (key === previousKey) {
        const [, name] = JSON.parse(key) as [bucket: string, key: string];
        yield { key: name, line: readLine(entry), earlierLine: readLine(previousEntry) };
      }
      previousKey = key;
      previousEntry = entry;
    }
  }

  close(): void {
    this.#sorter.close();
  }
}

const readLine = (entry: string): number => Number(entry.slice(-LINE_DIGITS));
