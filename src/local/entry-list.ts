import { freezeDeeply, isEqual } from './json.ts';
import { OlderCopies } from './older-copies.ts';
import { isUserKey } from './receipt.ts';
import type { Pages, Write } from './records.ts';
import { Replay } from './replay.ts';
import type { LocalEntry, Resolve } from './types.ts';

type Entry = LocalEntry<unknown>;

const compareKeys = (a: Entry, b: Entry): number => (a.key < b.key ? -1 : 1);

/** The entries that a device shows: the confirmed rows, with the pending writes replayed on top. */
export class EntryList {
  readonly olderCopies = new OlderCopies();
  readonly #prefix: string;
  readonly #resolve: Resolve;
  #replay: Replay;
  #replayed: readonly Write[] = [];
  readonly #byKey = new Map<string, Entry>();
  #sorted: readonly Entry[] = Object.freeze([]);
  /** The keys whose entries may differ from those in `#sorted`. */
  readonly #dirtyKeys = new Set<string>();

  constructor(prefix: string, resolve: Resolve) {
    this.#prefix = prefix;
    this.#resolve = resolve;
    this.#replay = new Replay(new Map(), resolve);
  }

  /** @param pending oldest first */
  update(pages: Pages, pending: readonly Write[]): void {
    const hasOnlyGrown =
      pages === this.#replay.pages && this.#replayed.every(({ id }, i) => id === pending[i]?.id);
    if (!hasOnlyGrown) this.#restartReplay(pages);
    for (const write of pending.slice(this.#replayed.length)) {
      try {
        this.#replay.apply(write);
      } catch {
        // `resolve` has failed, which the upload reports. The write is still pending, so it must stay visible.
        this.#replay.force(write);
      }
      for (const { key } of write.changes) this.#dirtyKeys.add(key);
    }
    this.#replayed = pending;
  }

  #restartReplay(pages: Pages): void {
    const previous = this.#replay;
    for (const key of previous.values.keys()) this.#dirtyKeys.add(key);
    this.#markChangedPages(previous.pages, pages);
    this.#markChangedPages(pages, previous.pages);
    this.#replay = new Replay(pages, this.#resolve);
    this.#replayed = [];
  }

  #markChangedPages(pages: Pages, others: Pages): void {
    for (const [number, page] of pages) {
      if (page === others.get(number)) continue;
      for (const key of page.keys()) this.#dirtyKeys.add(key);
    }
  }

  get(key: string): unknown {
    if (!isUserKey(this.#prefix, key)) return undefined;
    const value = this.#replay.get(key);
    freezeDeeply(value);
    this.olderCopies.recordRead(key, value);
    return value;
  }

  /** Returns the same array until an entry changes. */
  list(): readonly Entry[] {
    const outdated = new Set<Entry>();
    const added: Entry[] = [];
    for (const key of this.#dirtyKeys) {
      const previous = this.#byKey.get(key);
      const entry = this.#buildEntry(key, previous);
      if (entry === previous) continue;
      if (previous) outdated.add(previous);
      if (entry) {
        added.push(entry);
        this.#byKey.set(key, entry);
      } else {
        this.#byKey.delete(key);
      }
    }
    this.#dirtyKeys.clear();
    if (outdated.size === 0 && added.length === 0) return this.#sorted;
    const kept = this.#sorted.filter((entry) => !outdated.has(entry));
    // The sort merges the two runs, so it takes linear time for a few new entries.
    this.#sorted = Object.freeze(kept.concat(added).sort(compareKeys));
    return this.#sorted;
  }

  #buildEntry(key: string, previous: Entry | undefined): Entry | undefined {
    const value = this.get(key);
    if (value === undefined) return undefined;
    const isPending = this.#replay.values.has(key);
    if (previous?.isPending === isPending && isEqual(previous.value, value)) return previous;
    return Object.freeze({ key, value, isPending });
  }
}
