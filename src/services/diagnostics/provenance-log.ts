import { Buffer } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import QuickLRU from 'quick-lru';
import { copyString } from '../../model/base/bytes.ts';
import { type Rate, TokenBucket } from '../../model/base/token-bucket.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { type Cell, isPermanent, without } from '../../model/cell.ts';
import type { Dot } from '../../model/vector/dot.ts';
import type { Entry } from '../../model/entry.ts';
import { isPermanentChecksum, isTombstoneChecksum } from '../../model/entry-checksum.ts';
import { isConnectorsBucket, toUserName } from '../../model/placement/stored-names.ts';
import { hasValue } from '../../model/ttl.ts';
import type { Stamp } from '../../model/timestamp.ts';
import { LayeredSet } from '../../model/consensus/set-layers.ts';
import { RecordEntry } from '../../model/policies/resolve-record.ts';
import { FrameEntry } from '../../protocol/frame/frame.ts';
import type { CellUpdate, ChangeSource } from '../../replica/core/inputs-and-effects.ts';
import { type FrameUpdate, isChange } from '../../replica/core/frame-update.ts';
import { FileRemovedError } from '../../storage/log/file-system.ts';
import { findLargest, type TableRegistry } from '../../model/base/table-registry.ts';

/**
 * The minimum number of recent `Run` records that the log retains. The log retains up to twice this number.
 */
const MIN_RUNS = 5_000;
/**
 * The log retains the replaced writes of at least this many keys per bucket, and of at most twice this many.
 */
const MIN_KEYS = 5_000;
/** The number of replaced writes kept per key. The newest are kept. */
const MAX_REPLACED = 5;
/**
 * How many replacements the log records for one bucket, with all its shards. At a higher rate, the records cost
 * a tenth of the peer's time, and most are evicted within seconds.
 */
const RECORDING_RATE: Rate = { burst: 2 * MIN_KEYS, perMs: 1 };
/** A preview shows only this many leading bytes of a value. */
const PREVIEW_BYTES = 200;
const MAX_PINNED_FRAME_BYTES = 4096;

/** When and how a write came to this peer. */
export interface Arrival {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** `undefined` for a local write. */
  readonly from: ChangeSource | undefined;
}

/** A batch of writes that arrived together, with the same writer id and consecutive sequence numbers. */
interface Run extends Arrival {
  readonly bucket: BucketName;
  readonly writerId: WriterId;
  readonly first: number;
  last: number;
}

type StampedDot = Pick<Entry, 'writerId' | 'seq' | 'stamp'>;

/** A write that was once the current write of its key on this peer, and has since been replaced. */
export interface ReplacedEntry extends Dot {
  readonly stamp: Stamp;
  /**
   * At most the first 200 bytes of the JSON text, cut at a character boundary. It is `null` for a delete, and
   * `undefined` if the value is no longer available.
   */
  readonly preview: string | null | undefined;
  /** The size of the full JSON text, or 0 if there is none. */
  readonly bytes: number;
  /**
   * `undefined` if the write arrived before this peer started, or if the log has dropped its arrival record.
   */
  readonly arrival: Arrival | undefined;
  /** Milliseconds since 1970. */
  readonly replacedAt: number;
  /** The delete that replaced the write. The store forgets it as soon as all peers have it. */
  readonly deletedBy: StampedDot | undefined;
}

interface StoredEntry {
  readonly entry: StampedDot;
  /**
   * The preview of the value. It is normally built on first use. It is built immediately if the entry refers
   * to a large frame, so that the frame can be freed.
   */
  value: Preview | undefined;
  readonly at: number;
  readonly deletedBy?: StampedDot | undefined;
}

type Preview = Pick<ReplacedEntry, 'preview' | 'bytes'>;

const ERASED: Preview = { preview: undefined, bytes: 0 };
const TOMBSTONE: Preview = { preview: null, bytes: 0 };

const holdsOnlyValues = (cell: Cell): boolean => cell.length > 0 && cell.every(isPermanent);

/**
 * Records how the current writes arrived and which writes they replaced, since this peer started. A write
 * that was already superseded on arrival is not recorded.
 *
 * Recording must be cheap, because it runs for every write, while only a few keys are ever passed to
 * `explain`.
 */
export class ProvenanceLog {
  #runs: Run[] = [];
  readonly #replaced = new Map<string, QuickLRU<string, readonly StoredEntry[]>>();
  /** By the user's name of the bucket. */
  readonly #rateLimiters = new Map<string, TokenBucket>();
  #lastReplacedAt = 0;

  registerTables(tables: TableRegistry): void {
    tables.register('history_arrivals', 2 * MIN_RUNS, () => this.#runs.length);
    tables.register('history_keys', 2 * MIN_KEYS, () =>
      findLargest(this.#replaced.values(), ({ size }) => size),
    );
  }

  /** @param at milliseconds since 1970 */
  add({ bucket, entry, before, cell, from }: CellUpdate, at: number): void {
    this.#recordArrival(bucket, entry.writerId, entry.seq, at, from);
    // Keep a preview of the old value only if another value overwrote it, so that deleted or expired values
    // cannot be read through `explain`. A key with no stored versions is treated as deleted, because its
    // tombstone or expired value may have been garbage-collected.
    const isOverwrite = holdsOnlyValues(before) && holdsOnlyValues(cell);
    if (!isOverwrite) this.#erasePreviews(bucket, entry.key);
    if (before.length === 0) return;
    const superseded = without(before, cell).slice(-MAX_REPLACED).reverse();
    if (superseded.length === 0 || !this.#mayRecord(bucket, at)) return;
    const { writerId, seq, stamp } = entry;
    const deletedBy = hasValue(entry) ? undefined : { writerId, seq, stamp };
    this.#addReplaced(bucket, copyString(entry.key), superseded, isOverwrite, at, deletedBy);
  }

  /** The same as `add`, for each write of a frame. */
  addFrame({ bucket, frame, keys, start, before, from }: FrameUpdate, at: number): void {
    const hasReplaced = this.#replaced.has(bucket);
    let mayRecord = true;
    for (let i = start; i < start + before.length; i++) {
      const key = keys[i] as string;
      const replaced = before[i - start] as Cell;
      const check = frame.check(i);
      if (!isChange(check, replaced)) continue;
      this.#recordArrival(bucket, frame.writerId, frame.seq(i), at, from);
      if (replaced.length === 0 && !hasReplaced) continue;
      const isOverwrite = replaced.some(isPermanent) && isPermanentChecksum(check);
      if (!isOverwrite) this.#erasePreviews(bucket, key);
      if (replaced.length === 0) continue;
      // The rate limiter does not refill within one frame.
      mayRecord &&= this.#mayRecord(bucket, at);
      if (!mayRecord) continue;
      const deletedBy = isTombstoneChecksum(check)
        ? { writerId: frame.writerId, seq: frame.seq(i), stamp: frame.stamp(i) }
        : undefined;
      this.#addReplaced(bucket, key, replaced, isOverwrite, at, deletedBy);
    }
  }

  /** @param superseded newest first */
  #addReplaced(
    bucket: BucketName,
    key: string,
    superseded: Cell,
    isOverwrite: boolean,
    at: number,
    deletedBy: StampedDot | undefined,
  ): void {
    const byKey = this.#replaced.getOrInsertComputed(bucket, () => new QuickLRU({ maxSize: MIN_KEYS }));
    const replaced = superseded.map((old) =>
      isOverwrite ? retainValue(old, key, at) : omitValue(old, at, deletedBy),
    );
    const earlier = byKey.get(key);
    const newest = earlier ? replaced.concat(earlier).slice(0, MAX_REPLACED) : replaced;
    byKey.set(key, newest);
  }

  #mayRecord(bucket: BucketName, at: number): boolean {
    // A rate limiter would not refill until a clock that was set back has caught up.
    if (at < this.#lastReplacedAt) this.#rateLimiters.clear();
    this.#lastReplacedAt = at;
    const limiter = this.#rateLimiters.getOrInsertComputed(
      toUserName(bucket),
      () => new TokenBucket(at, RECORDING_RATE),
    );
    return limiter.trySpend(at);
  }

  /** Removes the records of a dropped copy, including the previews of its values. */
  forget(bucket: BucketName): void {
    this.#replaced.delete(bucket);
    this.#rateLimiters.delete(toUserName(bucket));
    this.#runs = this.#runs.filter((run) => run.bucket !== bucket);
  }

  #erasePreviews(bucket: BucketName, key: string): void {
    const entries = this.#replaced.get(bucket)?.get(key);
    for (const stored of entries ?? []) {
      const isTombstone = stored.value?.preview === null;
      if (!isTombstone) stored.value = ERASED;
    }
  }

  #recordArrival(
    bucket: BucketName,
    writerId: WriterId,
    seq: number,
    at: number,
    from: ChangeSource | undefined,
  ): void {
    const run = this.#runs.at(-1);
    const isContiguous = run?.last === seq - 1 && run.at === at && run.from === from;
    if (isContiguous && run.writerId === writerId && run.bucket === bucket) {
      run.last = seq;
      return;
    }
    if (this.#runs.length >= 2 * MIN_RUNS) this.#runs.splice(0, MIN_RUNS);
    this.#runs.push({ bucket, writerId, first: seq, last: seq, at, from });
  }

  /**
   * Returns `undefined` if the write arrived before this peer started, or if the log has dropped its arrival
   * record.
   */
  findArrival(bucket: string, { writerId, seq }: Dot): Arrival | undefined {
    const run = this.#runs.findLast(
      (candidate) =>
        candidate.first <= seq &&
        seq <= candidate.last &&
        candidate.writerId === writerId &&
        candidate.bucket === bucket,
    );
    return run && { at: run.at, from: run.from };
  }

  /** Lists the last write of each recent batch of local writes, newest first, except those of connectors. */
  listRecentWrites(count: number): (Dot & Pick<Run, 'bucket' | 'at'>)[] {
    const localRuns = this.#runs
      .filter(({ from, bucket }) => !from && !isConnectorsBucket(bucket))
      .slice(-count);
    return localRuns.reverse().map(({ bucket, writerId, last, at }) => ({ bucket, writerId, seq: last, at }));
  }

  /** Lists the replaced writes of a key, newest first. */
  listReplaced(bucket: string, key: string): readonly ReplacedEntry[] {
    const entries = this.#replaced.get(bucket)?.get(key) ?? [];
    return entries.map((stored) => {
      const { entry, at, deletedBy } = stored;
      stored.value ??= buildPreview(entry as Entry);
      const { writerId, seq, stamp } = entry;
      const arrival = this.findArrival(bucket, entry);
      return { writerId, seq, stamp, ...stored.value, arrival, replacedAt: at, deletedBy };
    });
  }
}

/**
 * Stores a replaced write together with its value. The value is normally read from the store's log on first
 * use. If the entry refers to a large frame in memory, the preview is built immediately so that the frame can
 * be freed.
 */
function retainValue(old: Entry, key: string, at: number): StoredEntry {
  const stored = old instanceof RecordEntry ? old.stored : old;
  if (stored instanceof FrameEntry) {
    const pinsLargeFrame = stored.frame.isLoaded && stored.frame.length > MAX_PINNED_FRAME_BYTES;
    const copy = stored.withKey(key);
    const entry = stored === old ? copy : new RecordEntry(copy);
    if (!pinsLargeFrame) return { entry, value: undefined, at };
  }
  const { writerId, seq, stamp } = old;
  // The preview of a large set would merge all its members after each change.
  const value = old instanceof LayeredSet ? { preview: undefined, bytes: old.valueBytes } : buildPreview(old);
  return { entry: { writerId, seq, stamp }, value, at };
}

function omitValue(old: Entry, at: number, deletedBy: StampedDot | undefined): StoredEntry {
  const { writerId, seq, stamp } = old;
  return { entry: { writerId, seq, stamp }, value: hasValue(old) ? ERASED : TOMBSTONE, at, deletedBy };
}

function buildPreview(entry: Entry): Preview {
  const value = readValue(entry);
  if (!value) return { preview: value, bytes: 0 };
  return { preview: truncate(value), bytes: Buffer.byteLength(value) };
}

/**
 * Returns a copy of the start of `text`. The result of `String.slice` alone would keep the whole string in
 * memory.
 */
function truncate(text: string): string {
  const bytes = Buffer.from(text.slice(0, PREVIEW_BYTES));
  // A `StringDecoder` holds back an incomplete last character.
  return new StringDecoder().write(bytes.subarray(0, PREVIEW_BYTES));
}

function readValue(entry: Entry): string | null | undefined {
  try {
    return entry.value;
  } catch (error) {
    if (error instanceof FileRemovedError) return undefined;
    throw error;
  }
}
