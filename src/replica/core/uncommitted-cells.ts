import type { BucketName } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import type { CellChange } from '../state/store-interface.ts';
import type { FrameUpdate } from './frame-update.ts';

type MutableChange = Omit<CellChange, 'after'> & { after: Cell };

/** The keys of one bucket that the current `Replica.handle` call has changed. */
export class UncommittedCells {
  readonly #bucket: BucketName;
  /**
   * The change of each key. To save an object per write, a write from a frame is stored as a position in the
   * two parallel arrays below. `find` turns that position into a `MutableChange`.
   */
  readonly #keys = new Map<string, MutableChange | number>();
  readonly #updates: FrameUpdate[] = [];
  /** The index of each write in its frame. */
  readonly #indexes: number[] = [];

  constructor(bucket: BucketName) {
    this.#bucket = bucket;
  }

  /** Returns the change of a key, or `undefined` if the key is unchanged. The caller may set `after`. */
  find(key: string): MutableChange | undefined {
    const found = this.#keys.get(key);
    if (typeof found !== 'number') return found;
    const update = this.#updates[found] as FrameUpdate;
    const i = this.#indexes[found] as number;
    const before = update.before[i - update.start] as Cell;
    return this.#add(key, before, [update.entry(i)]);
  }

  put(key: string, before: Cell, after: Cell): void {
    const previous = this.find(key);
    if (previous) previous.after = after;
    else this.#add(key, before, after);
  }

  /** Records that write `i` of `update` is the first change of its key. */
  putFrameWrite(update: FrameUpdate, i: number): void {
    this.#keys.set(update.keys[i] as string, this.#indexes.length);
    this.#updates.push(update);
    this.#indexes.push(i);
  }

  list(): CellChange[] {
    return Array.from(this.#keys.keys(), (key) => this.find(key) as CellChange);
  }

  #add(key: string, before: Cell, after: Cell): MutableChange {
    const change = { bucket: this.#bucket, key, before, after };
    this.#keys.set(key, change);
    return change;
  }
}
