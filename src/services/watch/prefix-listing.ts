import TinyQueue from 'tinyqueue';
import { findByDot, getCellKey } from '../../model/cell.ts';
import { compareWrites, type Entry } from '../../model/entry.ts';
import type { IndexRange } from '../../model/base/key-range.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { MissingEntries } from '../../replica/anti-entropy/missing-entries.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import { processHeap } from '../../runtime/js-heap.ts';

/** The heap that a listed write takes. It shares its key with the index. */
const LISTED_WRITE_BYTES = 100;
/** The limit on the listings of all feeds of a peer. */
export const MAX_LISTED_WRITES = Math.floor(processHeap.maxBytes / 128 / LISTED_WRITE_BYTES);
/** One step of a listing visits this many writes. A scan of fewer writes needs no listing. */
const WRITES_PER_STEP = 1000;
/** Reading a write by its key costs about this many times as much as passing it in a scan. */
const LOOKUP_COST = 4;
/** Sorting this many keys costs about as much as passing one write in a scan. */
const SORTED_KEYS_PER_WRITE = 4;

type ListedWrite = Pick<Entry, 'key' | 'writerId' | 'seq' | 'stamp'>;

/** The size of all listings of a peer. */
export interface ListingUsage {
  writes: number;
}

/** A bucket, and the number of times that the peer has removed versions from its version vectors. */
interface ListedState {
  readonly view: StoreView;
  readonly bucket: BucketState;
  readonly vectorRollbacks: number;
}

/**
 * Finds the writes that a feed of a prefix lacks through the key order, so that the feed need not scan the
 * writes of all other keys. See "Feeds of a prefix" in docs/internals/replication.md.
 *
 * Call `build` until the listing is complete, then `scan` for each page, and finally `close`. The listing holds
 * no progress of the feed, so the caller can replace it with `MissingEntries` at any time.
 */
export class PrefixListing {
  readonly #origin: ListedState;
  readonly #usage: ListingUsage;
  /** The bucket's versions at the start. The listing has only those, and a scan finds the later ones. */
  readonly #listedVersions: VersionVector;
  readonly #compare: (a: ListedWrite, b: ListedWrite) => number;
  readonly #queue: TinyQueue<ListedWrite>;
  /** The writes that the last scan took from the queue. The caller may not have used them all. */
  readonly #taken: ListedWrite[] = [];
  /** The keys that are still to be listed. */
  #remaining: IndexRange | undefined;
  /** The number of further writes that the listing may visit before a scan would be cheaper. */
  #allowance: number;
  #size = 0;

  /** Returns `undefined` if a scan of the writes that are not `covered` is cheap enough. */
  static start(
    state: ListedState,
    prefix: string,
    covered: VersionVector,
    usage: ListingUsage,
  ): PrefixListing | undefined {
    if (prefix === '') return undefined;
    const { permanentKeys, collectable, vector } = state.bucket;
    const stored = permanentKeys + collectable;
    const scanLength = Math.min(stored, vector.countMissingFrom(covered));
    if (scanLength <= WRITES_PER_STEP) return undefined;
    // The bucket may have no key order yet.
    if (scanLength * SORTED_KEYS_PER_WRITE < stored) return undefined;
    return new PrefixListing(state, prefix, scanLength / LOOKUP_COST, usage);
  }

  private constructor(state: ListedState, prefix: string, allowance: number, usage: ListingUsage) {
    const { vector, policy } = state.bucket;
    this.#origin = state;
    this.#usage = usage;
    this.#listedVersions = vector.clone();
    this.#compare = policy.superseder === 'newer' ? (a, b) => compareWrites(b, a) : compareWrites;
    this.#queue = new TinyQueue<ListedWrite>([], this.#compare);
    this.#remaining = { prefix };
    this.#allowance = allowance;
  }

  /** Runs one short step, if any is left. Call it before each scan too. An `unusable` listing must be closed. */
  build(
    { view, bucket, vectorRollbacks }: ListedState,
    covered: VersionVector,
  ): 'building' | 'complete' | 'unusable' {
    // A reopened store may have lost a listed write, and have the write that it replaced.
    if (bucket !== this.#origin.bucket) return 'unusable';
    // A listed version may now name another write.
    if (vectorRollbacks !== this.#origin.vectorRollbacks) return 'unusable';
    if (!this.#remaining) return 'complete';
    if (view.buildOrder?.(bucket.name) === false) return 'building';
    let visited = 0;
    for (const cell of view.cells(bucket.name, this.#remaining)) {
      this.#allowance -= cell.length;
      if (this.#allowance < 0) return 'unusable';
      // This listing counts twice, so that it takes at most half of the room that other feeds have left.
      if (this.#usage.writes + this.#size + cell.length > MAX_LISTED_WRITES) return 'unusable';
      for (const entry of cell) {
        if (this.#listedVersions.covers(entry) && !covered.covers(entry)) this.#add(entry);
      }
      visited += cell.length;
      if (visited >= WRITES_PER_STEP) {
        this.#remaining = { ...this.#remaining, after: getCellKey(cell) };
        return 'building';
      }
    }
    this.#remaining = undefined;
    return 'complete';
  }

  /** The entry itself is not kept, because compaction may delete the file of its frame. */
  #add({ key, writerId, seq, stamp }: Entry): void {
    this.#queue.push({ key, writerId, seq, stamp });
    this.#size++;
    this.#usage.writes++;
  }

  /** Yields what `MissingEntries` would, in the same order, except the older writes of other prefixes. */
  *scan(view: StoreView, covered: VersionVector): Generator<Entry, void, undefined> {
    for (const write of this.#taken.splice(0)) {
      if (!covered.covers(write)) this.#queue.push(write);
    }
    const known = this.#listedVersions.clone();
    known.merge(covered);
    for (const arrived of new MissingEntries(view, this.#origin.bucket, known).scan()) {
      yield* this.#takeBefore(view, covered, arrived);
      yield arrived;
    }
    yield* this.#takeBefore(view, covered, undefined);
  }

  /** Yields the listed writes that precede `limit` in scan order, and are still current. */
  *#takeBefore(view: StoreView, covered: VersionVector, limit: Entry | undefined): Iterable<Entry> {
    for (let write = this.#queue.peek(); write; write = this.#queue.peek()) {
      if (limit && this.#compare(write, limit) > 0) return;
      this.#queue.pop();
      const entry = findByDot(view.get(this.#origin.bucket.name, write.key), write);
      if (!entry || covered.covers(entry)) continue;
      this.#taken.push(write);
      yield entry;
    }
  }

  close(): void {
    this.#usage.writes -= this.#size;
    this.#size = 0;
  }
}
