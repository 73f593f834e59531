import type { WriterId } from '../../model/base/ids.ts';
import { isPermanent, findByDot } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { pairs } from '../../model/base/intervals.ts';
import { getExpiry } from '../../model/ttl.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { estimateSize } from '../../protocol/atomic-batch-size.ts';
import type { CompareMessage, ListedEntry } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { RANGE_SHIFTS, type RangeBlock, type RangeLevel } from '../../protocol/hash-tree-blocks.ts';
import type { StoreView } from '../state/store-interface.ts';
import { MAX_QUERY_BLOCKS, MAX_LISTING_ENTRIES, MAX_LISTING_BYTES } from './limits.ts';
import { createDotQuery, shortHash, EMPTY_BLOCK_HASH } from './entry-comparison.ts';

type HashedBlock = CompareMessage['blocks'][number];

/**
 * A range of one writer's sequence numbers that may differ between the peers and has not been visited yet.
 * The range spans either one hash tree block or all of the writer's sequence numbers.
 */
interface Span {
  readonly writerId: WriterId;
  readonly level: RangeLevel | typeof WHOLE_WRITER_ID;
  /**
   * The bounds of the range, as block indexes at the next finer level of the hash tree. At the finest level,
   * the bounds are sequence numbers.
   */
  readonly from: number;
  readonly to: number;
  /**
   * If set, the listing for this range contains only values with a TTL. Otherwise it contains only permanent
   * entries.
   */
  readonly isExpiring?: true;
}

export type RepairQuery =
  | { readonly kind: 'compare'; readonly blocks: readonly HashedBlock[] }
  | { readonly kind: 'listing'; readonly items: readonly ListedEntry[]; readonly spans: readonly Span[] };

const COARSEST: RangeLevel = 2;
/** The level above the coarsest blocks. Its one span has all sequence numbers of a writer. */
const WHOLE_WRITER_ID = 3;
const LAST_INDEX = Math.floor(Number.MAX_SAFE_INTEGER / 2 ** RANGE_SHIFTS[COARSEST]);
const FAN_OUT = 64;
/**
 * The maximum number of empty top-level blocks that a thorough walk of the hash tree queries. That many
 * blocks hold 2^30 deleted or overwritten writes. Without the limit, a single damaged version vector row could
 * make the walk take years.
 */
const MAX_EMPTY_BLOCKS = 2 ** 14;

/**
 * Generates the queries of a repair session. It starts with the top-level blocks, and descends depth first
 * into the blocks that differ, which needs little memory. Only permanent values are compared, and the store is
 * read again for each query.
 *
 * A normal walk lists only the local entries, which is enough to find entries that must be removed. A
 * *thorough* walk also finds entries that only the remote peer stores. To do so, it visits blocks that are
 * empty locally, and asks about every version in the local version vector.
 */
export class HashTreeWalk {
  readonly #view: StoreView;
  readonly #bucket: BucketState;
  readonly #isThorough: boolean;
  /** The spans that have not been visited yet. The last span is visited next. */
  readonly #stack: Span[];
  /** How many more empty top-level blocks may be queried. */
  #emptyLeft = MAX_EMPTY_BLOCKS;
  #hasListedExpiring = false;
  /** The maximum number of entries in the next listing. */
  #listingLimit = MAX_LISTING_ENTRIES;

  constructor(view: StoreView, bucket: BucketState, isThorough: boolean) {
    this.#view = view;
    this.#bucket = bucket;
    this.#isThorough = isThorough;
    const writerIds = Array.from(bucket.vector.entries(), ([writerId]) => writerId);
    // The stack is visited from its end.
    writerIds.sort().reverse();
    this.#stack = writerIds.map((writerId) => ({
      writerId,
      level: WHOLE_WRITER_ID,
      from: 0,
      to: LAST_INDEX,
    }));
  }

  /**
   * Returns the next query, or `undefined` when the walk is complete. Do not call this after a write in the
   * same `Replica.handle` call, because the store does not include that write yet.
   */
  next(): RepairQuery | undefined {
    for (let top = this.#stack.at(-1); top; top = this.#stack.at(-1)) {
      if (top.level === 0) {
        const listing = this.#list();
        if (listing.items.length > 0) return listing;
      } else {
        const blocks = this.#expand(top.level);
        if (blocks.length > 0) return { kind: 'compare', blocks };
      }
    }
    return undefined;
  }

  /**
   * Starts the last phase of the walk, which lists the values that have a TTL. The block hashes exclude these
   * values. Comparing hashes therefore cannot reveal that the remote peer has deleted such a value and
   * garbage-collected its tombstone.
   *
   * The listing spans all versions in the remote version vector. Listing only the versions in the remote GC
   * watermark would not be enough. The watermark is a set of versions that need not be consecutive, so it may
   * include a tombstone but not the value that the tombstone deleted.
   * @param covered the version vector of the remote peer
   * @returns the first listing, or `undefined` if there is nothing left to list
   */
  nextExpiring(covered: VersionVector): RepairQuery | undefined {
    if (this.#hasListedExpiring) return undefined;
    this.#hasListedExpiring = true;
    if (this.#bucket.collectable === 0) return undefined;
    for (const [writerId, set] of covered.entries()) {
      for (const [from, to] of pairs(set)) {
        this.#stack.push({ writerId, level: 0, from, to, isExpiring: true });
      }
    }
    return this.next();
  }

  /** Queues the blocks that the remote peer has reported as different. */
  descend(blocks: readonly RangeBlock[]): void {
    this.#push(blocks.map(toSpan));
  }

  /**
   * Puts the unanswered entries of a listing (from index `answered` onwards) back in the queue. It also sizes
   * the next listing according to how many entries were answered, to avoid building listings that go mostly
   * unanswered.
   */
  listAgain({ items, spans }: Extract<RepairQuery, { kind: 'listing' }>, answered: number): void {
    const firstUnanswered = items[answered];
    if (!firstUnanswered) {
      this.#listingLimit = Math.min(MAX_LISTING_ENTRIES, 2 * this.#listingLimit);
      return;
    }
    this.#listingLimit = Math.min(MAX_LISTING_ENTRIES, 2 * answered);
    const { writerId, seq } = firstUnanswered;
    const at = spans.findIndex((span) => span.writerId === writerId && span.from <= seq && seq <= span.to);
    const [interrupted, ...untouched] = spans.slice(at);
    if (interrupted) this.#push([{ ...interrupted, from: seq }, ...untouched]);
  }

  #push(spans: readonly Span[]): void {
    this.#stack.push(...spans.toReversed());
  }

  /** Expands the next spans at this level into their child blocks, stopping when one query is full. */
  #expand(level: Exclude<Span['level'], 0>): HashedBlock[] {
    const blocks: HashedBlock[] = [];
    for (let top = this.#stack.at(-1); top?.level === level; top = this.#stack.at(-1)) {
      this.#stack.pop();
      const childLevel = (level - 1) as RangeLevel;
      for (const block of this.#blocks(top.writerId, childLevel, top.from, top.to)) {
        if (blocks.length === MAX_QUERY_BLOCKS) {
          this.#stack.push({ ...top, from: block.index });
          return blocks;
        }
        blocks.push(block);
      }
    }
    return blocks;
  }

  *#blocks(
    writerId: WriterId,
    level: RangeLevel,
    from: number,
    to: number,
  ): Generator<HashedBlock, undefined, undefined> {
    let next = from;
    for (const { index, sum } of this.#bucket.hashTree.blocks(writerId, level, from, to)) {
      if (this.#isThorough) yield* this.#emptyBlocks(writerId, level, next, index - 1);
      yield { writerId, level, index, sum: shortHash(sum) };
      next = index + 1;
    }
    if (this.#isThorough) yield* this.#emptyBlocks(writerId, level, next, to);
    return undefined;
  }

  /**
   * For a range that has no permanent values, yields the blocks that contain versions from the local version
   * vector.
   */
  *#emptyBlocks(
    writerId: WriterId,
    level: RangeLevel,
    from: number,
    to: number,
  ): Generator<HashedBlock, undefined, undefined> {
    const size = 2 ** RANGE_SHIFTS[level];
    const covered = this.#bucket.vector.get(writerId);
    let next = from;
    for (const [firstSeq, lastSeq] of pairs(covered)) {
      if (next > to) break;
      const first = Math.floor(firstSeq / size);
      const last = Math.min(to, Math.floor(lastSeq / size));
      // Several intervals can touch the same block, which must be yielded only once.
      next = Math.max(next, first);
      for (; next <= last; next++) {
        if (level === COARSEST) {
          if (this.#emptyLeft === 0) return undefined;
          this.#emptyLeft--;
        }
        yield { writerId, level, index: next, sum: EMPTY_BLOCK_HASH };
      }
    }
    return undefined;
  }

  /**
   * Lists the permanent values in the next blocks at the lowest level of the hash tree. These blocks may also
   * contain versions for which this peer stores no permanent value. A thorough walk asks the remote peer about
   * those versions too.
   */
  #list(): Extract<RepairQuery, { kind: 'listing' }> {
    const items: ListedEntry[] = [];
    const spans: Span[] = [];
    let bytes = 0;
    const isFull = (): boolean => items.length >= this.#listingLimit || bytes >= MAX_LISTING_BYTES;
    for (let top = this.#stack.at(-1); top?.level === 0; top = this.#stack.at(-1)) {
      if (isFull()) break;
      const { writerId } = top;
      this.#stack.pop();
      let next = top.from;
      for (const { seq, key } of this.#readEntries(top)) {
        if (isFull()) {
          this.#stack.push({ ...top, from: next });
          spans.push({ ...top, to: next - 1 });
          return { kind: 'listing', items, spans };
        }
        const cell = this.#view.get(this.#bucket.name, key);
        const entry = findByDot(cell, { writerId, seq });
        if (entry !== undefined && belongsInListing(entry, top)) {
          items.push(...this.#buildDotQueries(writerId, next, seq - 1), toListedEntry(entry));
        } else {
          items.push(...this.#buildDotQueries(writerId, next, seq));
        }
        for (const stored of cell) bytes += estimateSize(stored);
        next = seq + 1;
      }
      items.push(...this.#buildDotQueries(writerId, next, top.to));
      spans.push(top);
    }
    return { kind: 'listing', items, spans };
  }

  #readEntries({ writerId, from, to, isExpiring }: Span): Entry[] {
    const { name } = this.#bucket;
    if (!isExpiring) return [...this.#view.dots(name, writerId, from, to, 'rising')];
    const entries: Entry[] = [];
    // Read one entry beyond the limit. The extra entry shows the caller that more entries remain, so the
    // caller queues the rest of the span.
    for (const entry of this.#view.collectable(name, writerId, from, to)) {
      if (isInternalRecordKey(entry.key) || getExpiry(entry) === Infinity) continue;
      entries.push(entry);
      if (entries.length > this.#listingLimit) break;
    }
    return entries;
  }

  /**
   * For a range that has no permanent values, builds one query for each version in the range that the local
   * version vector contains. Returns an empty list unless the walk is thorough.
   */
  #buildDotQueries(writerId: WriterId, from: number, to: number): ListedEntry[] {
    if (!this.#isThorough) return [];
    const queries: ListedEntry[] = [];
    for (let seq = from; seq <= to; seq++) {
      if (this.#bucket.vector.covers({ writerId, seq })) queries.push(createDotQuery(writerId, seq));
    }
    return queries;
  }
}

const belongsInListing = (entry: Entry, { isExpiring }: Span): boolean =>
  isExpiring ? getExpiry(entry) < Infinity : isPermanent(entry);

function toSpan({ writerId, level, index }: RangeBlock): Span {
  const size = level === 0 ? 2 ** RANGE_SHIFTS[0] : FAN_OUT;
  return { writerId, level: level as RangeLevel, from: index * size, to: (index + 1) * size - 1 };
}

const toListedEntry = ({ writerId, seq, stamp, key, check }: Entry): ListedEntry => ({
  writerId,
  seq,
  stamp,
  key,
  check,
});
