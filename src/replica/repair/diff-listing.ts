import { getOrCreate } from '../../model/base/collections.ts';
import { type Cell, findByDot } from '../../model/cell.ts';
import { dotToText } from '../../model/vector/dot.ts';
import { type Entry, isSameWrite } from '../../model/entry.ts';
import { estimateSize } from '../../protocol/atomic-batch-size.ts';
import type { ListedEntry } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { StoreView } from '../state/store-interface.ts';
import { MAX_ANSWER_BYTES, MAX_READ_BYTES } from './limits.ts';
import { findListed, mayBeCollected, replacesPermanent, supersedes } from './entry-comparison.ts';

/**
 * The cost of examining one entry of a key, expressed in bytes read. It is charged on every lookup, because a
 * listing can name the same key many times.
 */
const ENTRY_COST_BYTES = 256;

/** Reads the entries of each listed key from the store only once, and tracks the cost of the lookups. */
class CellReader {
  readonly #view: StoreView;
  readonly #bucket: BucketState;
  readonly #cells = new Map<string, Cell>();
  bytes = 0;

  constructor(view: StoreView, bucket: BucketState) {
    this.#view = view;
    this.#bucket = bucket;
  }

  get(key: string): Cell {
    const cell = getOrCreate(this.#cells, key, () => {
      const read = this.#view.get(this.#bucket.name, key);
      for (const entry of read) this.bytes += estimateSize(entry);
      return read;
    });
    this.bytes += cell.length * ENTRY_COST_BYTES;
    return cell;
  }
}

/** The content of a response, and the cost of computing it. */
export interface ListingDiff {
  /** The indexes of the listed entries that the requester must purge. */
  readonly drop: readonly number[];
  readonly entries: readonly Entry[];
  /**
   * The number of listed entries that were processed, counted from the start of the listing. It is at least
   * 1.
   */
  readonly answered: number;
  /** The approximate number of bytes read and examined. */
  readonly bytes: number;
}

/**
 * Compares another peer's listing of entries with the local store (rule "purge first" in
 * docs/internals/replication.md). The comparison stops early if it has read too many bytes or the response is
 * full. The requester then lists the remaining entries again.
 *
 * Do not call this after a write in the same `Replica.handle` call, because the store does not include that
 * write yet.
 */
export function diffListing(
  view: StoreView,
  bucket: BucketState,
  items: readonly ListedEntry[],
): ListingDiff {
  const cells = new CellReader(view, bucket);
  const drop: number[] = [];
  const entries = new Map<string, Entry>();
  const listed = new Map(items.map((item) => [dotToText(item), item]));
  let sentBytes = 0;
  let answered = 0;
  for (const [index, item] of items.entries()) {
    answered = index + 1;
    const { isGone, competing } = diffEntry(view, cells, bucket, item);
    if (isGone) drop.push(index);
    for (const competitor of competing) {
      const dot = dotToText(competitor);
      if (entries.has(dot) || isAsListed(competitor, listed.get(dot))) continue;
      entries.set(dot, competitor);
      sentBytes += estimateSize(competitor);
      // Stop when the response reaches `MAX_ANSWER_BYTES`, even in the middle of a key with many entries. A
      // delta delivers the remaining entries.
      if (sentBytes >= MAX_ANSWER_BYTES) break;
    }
    if (sentBytes >= MAX_ANSWER_BYTES || cells.bytes >= MAX_READ_BYTES) break;
  }
  return { drop, entries: [...entries.values()], answered, bytes: cells.bytes };
}

interface EntryDiff {
  /**
   * Whether the listed entry's version is in the local version vector, although no stored entry has that
   * version.
   */
  readonly isGone: boolean;
  /** The local entries that supersede the listed entry or have the same version. */
  readonly competing: readonly Entry[];
}

const NO_DIFF: EntryDiff = { isGone: false, competing: [] };

function diffEntry(view: StoreView, cells: CellReader, bucket: BucketState, item: ListedEntry): EntryDiff {
  const cell = cells.get(item.key);
  // Report no difference in two cases: the local peer stores the same entry, or it has not received the write
  // yet. In the second case, a delta will deliver the write.
  if (findListed(cell, item) || !bucket.vector.covers(item)) return NO_DIFF;
  const sameDot = findByDot(cell, item) ?? findDotUnderOtherKey(view, cells, bucket, item);
  if (sameDot) return { isGone: false, competing: [sameDot] };
  const competing = cell.filter((entry) => supersedes(bucket.policy, entry, item));
  // The local peer has missed the listed write if two conditions hold: the write would replace a local value,
  // and it cannot have been deleted. In that case, report no difference. The local peer fetches the write
  // later, when it lists the outdated value in its own repair session.
  const isMissed = !mayBeCollected(bucket, item) && replacesPermanent(bucket.policy, cell, item);
  if (competing.length === 0 && isMissed) return NO_DIFF;
  // Report the listed entry as gone, even if the response also contains competing entries. The causal
  // contexts of the competing entries may not include the listed entry, so applying them might not remove it
  // from the requester's store.
  return { isGone: true, competing };
}

/**
 * Returns whether `entry` is itself in the requester's listing. If so, it need not be sent, because the
 * requester already stores both `entry` and the entry that it might supersede.
 */
const isAsListed = (entry: Entry, item: ListedEntry | undefined): boolean =>
  item !== undefined && isSameWrite(entry, item);

/**
 * Finds a stored entry that has the same version as `item` but a different key. If such an entry exists, the
 * version was assigned to two writes.
 */
function findDotUnderOtherKey(
  view: StoreView,
  cells: CellReader,
  bucket: BucketState,
  item: ListedEntry,
): Entry | undefined {
  const [row] = view.dots(bucket.name, item.writerId, item.seq, item.seq, 'rising');
  if (!row) return undefined;
  return findByDot(cells.get(row.key), item);
}
