import { raiseFloor, splitFloor } from '../../contract/cursor-floor.ts';
import { compareWrites, type Entry } from '../../model/entry.ts';
import { atLeast, atMost, highest } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import {
  MAX_SCANS,
  type FeedCursor,
  cursorFromText,
  cursorToText,
  type ReaderKind,
  type ScanProgress,
  type FeedScope,
  type TablesByVector,
} from './cursor-codec.ts';
import { ExpiryProgress } from './expiry-progress.ts';
import { OpenBatches } from './open-batches.ts';
import type { WriterTables } from './writer-tables.ts';

/**
 * If a bucket has at most this many writers, a cursor lists exactly which writes its reader has received.
 * With more writers, the cursor uses the compact form.
 */
const MAX_LISTED_WRITERS = 24;

const EMPTY_VECTOR = new VersionVector();

/** The writes that a reader has received. */
export type WritePosition = Omit<FeedCursor, 'expiry' | 'reader' | 'open'>;

export interface FeedStart {
  readonly tables?: WriterTables | undefined;
  /** The time in the cursor of a reader that starts from `now` or `start`. See `findStartTime`. */
  readonly time?: number;
}

/**
 * Tracks the position of one feed reader, and converts that position to and from a cursor.
 *
 * If the bucket has many writers, the cursor uses a compact form. This form holds two version vectors: one
 * for the last finished scan, and one for the unfinished scan, together with the progress of that scan. Both
 * vectors are copies of a peer's real version vector, so they can be encoded as short diffs against writer
 * tables.
 *
 * A compact cursor never includes a write that the reader has not received. It can leave out received writes,
 * but only if new writes keep interrupting a scan that spans several pages. A reader that resumes from such a
 * cursor receives some writes twice.
 */
export class FeedProgress {
  readonly #scope: FeedScope;
  readonly #tables: WriterTables | undefined;
  readonly #tablesByVector: TablesByVector = new WeakMap();
  /**
   * The client's cursor as text. It stays undecoded until this peer has the writer tables that it refers to.
   */
  #unresolved: string | undefined;
  #compact: WritePosition = { covered: EMPTY_VECTOR, gcWatermark: EMPTY_VECTOR, initial: EMPTY_VECTOR };
  /**
   * The reader's exact position, as opposed to the compact cursor. `FeedReader` adds each delivered write to
   * `covered`. The `scans` field is present only until `resume` merges the scans into `covered`.
   */
  position: WritePosition = this.#compact;
  /** The writes that a peer must have to serve this reader. See `cursor-floor.ts`. */
  floor: WritePosition | undefined;
  expiry: ExpiryProgress;
  reader: ReaderKind = { kind: 'feed' };
  batches = new OpenBatches();

  /**
   * @param since `now`, `start` or a cursor
   * @throws `ARGUMENT_INVALID`
   */
  constructor(scope: FeedScope, bucket: BucketState, since: string, { tables, time = 0 }: FeedStart) {
    this.expiry = new ExpiryProgress({ upTo: time });
    this.#scope = scope;
    this.#tables = tables;
    if (since !== 'now' && since !== 'start') {
      this.#unresolved = since;
      this.resolve();
      return;
    }
    const all = this.#snapshot(bucket);
    const gcWatermark = bucket.removals.forgotten.dots;
    if (since === 'now') this.#begin({ covered: all, gcWatermark, initial: EMPTY_VECTOR });
    else this.#begin({ covered: EMPTY_VECTOR, gcWatermark, initial: all });
  }

  #begin(cursor: WritePosition): void {
    this.#compact = cursor;
    this.position = { ...cursor, covered: cursor.covered.clone() };
  }

  /**
   * Decodes the client's cursor. Returns `false` if this peer does not yet have a writer table that the
   * cursor refers to.
   */
  resolve(): boolean {
    if (this.#unresolved === undefined) return true;
    const findTable = (name: string) => this.#tables?.resolve(this.#scope.bucket, name);
    const decode = (text: string) => cursorFromText(this.#scope, text, findTable, this.#tablesByVector);
    const { floor, position } = splitFloor(this.#unresolved);
    const cursor = decode(position);
    if (!cursor) return false;
    if (floor !== undefined) {
      this.floor = decode(floor);
      if (!this.floor) return false;
    }
    this.#unresolved = undefined;
    this.expiry = new ExpiryProgress(cursor.expiry);
    this.reader = cursor.reader;
    this.batches = new OpenBatches(cursor.open);
    this.#begin(cursor);
    return true;
  }

  #snapshot({ name, vector }: BucketState): VersionVector {
    const copy = vector.clone();
    if (copy.size <= MAX_LISTED_WRITERS) return copy;
    const table = this.#tables?.select(name, copy);
    if (table) this.#tablesByVector.set(copy, table);
    return copy;
  }

  /**
   * Adds the writes that the cursor's unfinished scans have already delivered to the `covered` vector. Before
   * calling this, the local peer must have all writes in the version vectors of those scans.
   */
  resume(view: StoreView, bucket: BucketState): void {
    const { scans, ...rest } = this.position;
    if (!scans) return;
    for (const scan of scans) addDelivered(rest.covered, view, bucket, scan);
    this.position = rest;
  }

  /**
   * Updates the compact cursor. Call it after each read.
   * @param last the last entry that was read, or `undefined` if the read finished the scan
   */
  advance(bucket: BucketState, last: Entry | undefined): void {
    const { scans = [], gcWatermark } = this.#compact;
    const vector = this.#snapshot(bucket);
    const present = { covered: vector, gcWatermark, initial: EMPTY_VECTOR };
    if (!last) {
      this.#compact = present;
      // The position now covers the floor.
      this.floor = undefined;
      return;
    }
    // This peer's vector includes the former floor and the new position. A durable consumer always needs it,
    // because the value of a counter can include writes that the scan has not reached.
    if (this.floor || this.reader.kind === 'consumer') this.floor = present;
    const further = scans.filter((scan) => isFurther(bucket, scan.last, last)).slice(0, MAX_SCANS - 1);
    const { writerId, seq, stamp } = last;
    const currentScan = { vector, last: { writerId, seq, stamp } };
    this.#compact = { ...this.#compact, scans: [...further, currentScan] };
  }

  /** The batches that make the cursor partial. A watch does not keep batches together. */
  get open(): FeedCursor['open'] {
    return this.reader.kind === 'watch' ? undefined : this.batches.position;
  }

  toText(): string {
    if (this.#unresolved !== undefined) return this.#unresolved;
    const position = this.#formatPosition();
    if (!this.floor) return position;
    const floor = { ...this.floor, expiry: this.expiry.position, reader: this.reader };
    return raiseFloor(position, cursorToText(this.#scope, floor, this.#tablesByVector));
  }

  #formatPosition(): string {
    const { covered, initial, gcWatermark, scans = [] } = this.position;
    const writers = Math.max(covered.size, initial.size, gcWatermark.size);
    const rest = { expiry: this.expiry.position, reader: this.reader, open: this.open };
    const isExact = writers <= MAX_LISTED_WRITERS && scans.length === 0;
    if (isExact) return cursorToText(this.#scope, { ...this.position, ...rest });
    return cursorToText(this.#scope, { ...this.#compact, ...rest }, this.#tablesByVector);
  }
}

/** Whether `a` comes after `b` in scan order. */
function isFurther({ policy }: BucketState, a: ScanProgress['last'], b: ScanProgress['last']): boolean {
  const order = compareWrites(a, b);
  return policy.superseder === 'newer' ? order < 0 : order > 0;
}

/**
 * Extends `covered` with the writes that `scan` delivered. The timestamps of one writer never decrease, so
 * each writer's last delivered entry can be found by binary search.
 */
function addDelivered(
  covered: VersionVector,
  view: StoreView,
  bucket: BucketState,
  scan: ScanProgress,
): void {
  const isNewestFirst = bucket.policy.superseder === 'newer';
  for (const [writerId, set] of scan.vector.minus(covered).entries()) {
    const firstSeq = set[0] as number;
    const lastSeq = highest(set);
    /** Skips sequence numbers from the end that the scan reaches last, and returns the next entry. */
    const findEntry = (skipped: number): Entry | undefined => {
      const [entry] = isNewestFirst
        ? view.dots(bucket.name, writerId, firstSeq + skipped, lastSeq, 'rising')
        : view.dots(bucket.name, writerId, firstSeq, lastSeq - skipped, 'falling');
      return entry;
    };
    let lastDelivered: Entry | undefined;
    // Find the smallest skip that passes all entries which the scan has not reached yet.
    // The `lowerBound` helper cannot be used here, because it is limited to 32 bits and sequence numbers can
    // be larger.
    let low = 0;
    let high = lastSeq - firstSeq + 1;
    while (low < high) {
      const middle = low + Math.floor((high - low) / 2);
      const entry = findEntry(middle);
      if (entry && isFurther(bucket, entry, scan.last)) {
        low = middle + 1;
      } else {
        high = middle;
        lastDelivered = entry ?? lastDelivered;
      }
    }
    if (!lastDelivered) continue;
    const delivered = isNewestFirst ? atLeast(set, lastDelivered.seq) : atMost(set, lastDelivered.seq);
    covered.addAll(writerId, delivered);
  }
}
