import { Buffer } from 'node:buffer';
import { lowerBound } from '../../model/base/collections.ts';
import type { BatchRange } from '../../model/atomic-batch.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { computeChecksum } from '../../model/entry-checksum.ts';
import type { Entry, ReadMeta } from '../../model/entry.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import type { EntryMeta } from '../../model/entry-metadata.ts';
import { BINARY_MARK, toValueText } from '../../model/base/stored-value.ts';
import type { Stamp } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_OPERATIONS } from '../limits.ts';
import { type BatchRun, findBatch, readBatchTable } from './batch-table.ts';
import { unpackContexts } from './causal-contexts.ts';
import { checkSeqs } from './check-seqs.ts';
import { ContextTable } from './context-table.ts';
import { encodeFrame, findExtras, type FrameColumns, type PackedValues, packValues } from './encode.ts';
import { packBytes } from './pack-bytes.ts';
import {
  COUNT_OFFSET,
  FIRST_STAMP_OFFSET,
  FIXED_HEADER_BYTES,
  FLAGS_OFFSET,
  HAS_BATCHES,
  HOPS_OFFSET,
  isHeaderValid,
  KEYS_END_OFFSET,
  FRAME_LENGTH_OFFSET,
  LISTED,
  malformed,
  META_PREFIX,
  ONE_STAMP,
  readFirstSeq,
  readHeaderSize,
  readUint32,
  ROW_BYTES,
  ROW_CHECKSUM_OFFSET,
  VALUES_AT_OFFSET,
} from './layout.ts';
import { type ListedStamps, readSeqOffsets, readStamps, type SeqOffsets } from './listed-rows.ts';
import type { FrameSource } from './frame-source.ts';
import { MetaTable } from './meta-table.ts';
import { MIN_TABLE_WRITES } from './section-table.ts';
import { parseKeys } from './parse-keys.ts';
import { unpackMetas } from './entry-metadata-codec.ts';
import { findContexts, findKeys, findRowsEnd, readBucket, readWriterId } from './header-sections.ts';

/** The size of the largest frame that `load` reads into memory. */
const MAX_LOADED_BYTES = 2 ** 18;

/**
 * An encoded group of writes with the same bucket and writer id. A frame is encoded only once: the same bytes
 * are sent on every link and stored in every peer's log.
 *
 * The header contains everything except the values themselves. It includes a checksum for each value, and a
 * checksum of the header. docs/internals/protocol.md specifies the layout.
 */
export class Frame {
  readonly bucket: BucketName;
  readonly writerId: WriterId;
  readonly count: number;
  /** The lowest sequence number. */
  readonly first: number;
  /** The total size in bytes. */
  readonly length: number;
  /** Whether the frame has passed `validateFrame`. */
  isValidated = false;
  readonly #stamp: Stamp;
  readonly #flags: number;
  readonly #keysEnd: number;
  readonly #contextsAt: number;
  readonly #valuesAt: number;
  readonly #seqs: SeqOffsets | undefined;
  readonly #stamps: ListedStamps | undefined;
  #bytes: Buffer | undefined;
  #source: FrameSource | undefined;
  #at = 0;
  #keys: readonly string[] | undefined;
  #entries: readonly Entry[] | undefined;
  #metas: readonly (EntryMeta | undefined)[] | undefined;
  #metaTable: MetaTable | undefined;
  /** The contexts while the frame is loaded, and their table afterwards. */
  #contexts: readonly (VersionVector | undefined)[] | ContextTable | undefined;
  #batchRuns: readonly BatchRun[] | undefined;
  /**
   * The expiry time of each write, or one number if they are all equal. It is kept when the frame is
   * unloaded, so that reading or replacing a value with a TTL does not need the header, unless the frame
   * has other metadata.
   */
  #expiries: Float64Array | number | undefined;
  /** Whether the frame is unloaded, and `#expiries` contains all of its metadata. */
  #hasOnlyExpiries = false;
  /** Whether the frame is unloaded, and `#expiries` contains the whole `ReadMeta` of its writes. */
  #hasPlainReadMeta = false;
  #hasTags: boolean | undefined;

  /** @param bytes at least the whole header, already verified */
  private constructor(bytes: Buffer, bucket = readBucket(bytes), writerId = readWriterId(bytes)) {
    this.#bytes = bytes;
    this.length = bytes.readUInt32LE(FRAME_LENGTH_OFFSET);
    this.#valuesAt = bytes.readUInt32LE(VALUES_AT_OFFSET);
    this.#flags = bytes[FLAGS_OFFSET] as number;
    this.#keysEnd = bytes.readUInt32LE(KEYS_END_OFFSET);
    this.#contextsAt = findContexts(bytes);
    this.count = bytes.readUInt32LE(COUNT_OFFSET);
    this.first = readFirstSeq(bytes);
    this.#stamp = bytes.readBigUInt64LE(FIRST_STAMP_OFFSET) as Stamp;
    this.writerId = writerId;
    this.bucket = bucket;
    if ((this.#flags & LISTED) === 0) return;
    // The listed rows follow the last ordinary row.
    const listedRowsAt = this.#getRowOffset(this.count);
    this.#seqs = readSeqOffsets(bytes, listedRowsAt, this.count);
    this.#stamps = readStamps(bytes, listedRowsAt, this.count);
  }

  /**
   * @param writes writes with the same writer id. Their sequence numbers must ascend and span less than
   *   `FRAME_SPAN`.
   * @param hops the number of links that the frame will have crossed on arrival, or 0 if hops are not counted
   */
  static of(bucket: BucketName, writes: readonly Entry[], hops = 0): Frame {
    const { writerId, seq, stamp } = writes[0] as Entry;
    const columns = {
      writerId,
      seq,
      stamp,
      keys: writes.map(({ key }) => key),
      values: packEntries(writes),
      metas: writes.map(({ meta }) => meta),
      checksums: writes.map(({ check }) => check),
    };
    return new Frame(encodeFrame(bucket, columns, hops, findExtras(writes)), bucket, writerId);
  }

  /** Encodes writes that have consecutive sequence numbers and timestamps, no contexts and no batches. */
  static ofColumns(bucket: BucketName, columns: FrameColumns, hops: number): Frame {
    const frame = new Frame(encodeFrame(bucket, columns, hops), bucket, columns.writerId);
    // Tags are parsed from the bytes instead, because their array belongs to a caller that may change it.
    if (frame.hasMeta && !columns.metas.some((meta) => meta?.tags)) frame.#metas = columns.metas;
    return frame;
  }

  /**
   * Parses a frame from another peer. Validates only the header and the sequence numbers. Call
   * `validateFrame` before using anything else.
   * @throws MalformedMessage
   */
  static open(message: Uint8Array): Frame {
    const bytes = Buffer.isBuffer(message)
      ? message
      : Buffer.from(message.buffer, message.byteOffset, message.byteLength);
    const size = readHeaderSize(bytes);
    if (size === undefined || size > bytes.length) throw malformed('a wrong length');
    if (bytes.readUInt32LE(FRAME_LENGTH_OFFSET) !== bytes.length) throw malformed('a wrong length');
    const frame = Frame.fromHeader(bytes);
    checkSeqs(frame);
    return frame;
  }

  /**
   * Parses a frame. `bytes` must contain at least the header (see `readHeaderSize`). If it contains only the
   * header, call `unload` before reading any values.
   * @throws MalformedMessage if the header is corrupt
   */
  static fromHeader(bytes: Buffer): Frame {
    const valuesAt = bytes.readUInt32LE(VALUES_AT_OFFSET);
    if (!isHeaderValid(bytes, valuesAt)) throw malformed('a wrong checksum');
    const keysEnd = bytes.readUInt32LE(KEYS_END_OFFSET);
    const count = bytes.readUInt32LE(COUNT_OFFSET);
    const hasValidCount = count > 0 && count <= MAX_OPERATIONS;
    const areSectionsInOrder = findKeys(bytes) < keysEnd && findContexts(bytes) <= valuesAt;
    if (!hasValidCount || !areSectionsInOrder) throw malformed('an invalid layout');
    return new Frame(bytes);
  }

  /** Returns the frame's bytes with the given hop count. Makes a copy only if the hop count changes. */
  withHops(hops: number): Buffer {
    const { bytes } = this;
    if (bytes[HOPS_OFFSET] === hops) return bytes;
    const copy = Buffer.from(bytes);
    copy[HOPS_OFFSET] = hops;
    return copy;
  }

  /** Releases the bytes. Later accesses read them from `source`, where the frame starts at offset `at`. */
  unload(source: FrameSource, at: number): void {
    if (this.hasMeta && this.#bytes !== undefined) this.#keepExpiries();
    this.#source = source;
    this.#at = at;
    this.#bytes = undefined;
    this.#keys = undefined;
    this.#entries = undefined;
    this.#metas = undefined;
    this.#contexts = undefined;
    this.#batchRuns = undefined;
  }

  #keepExpiries(): void {
    const metas = this.metas();
    const expiries = metas.map((meta) => meta?.expiresAt ?? Infinity);
    const areAllEqual = expiries.every((at) => at === expiries[0]);
    this.#expiries = areAllEqual ? expiries[0] : new Float64Array(expiries);
    this.#hasPlainReadMeta = !metas.some((meta) => meta?.owner ?? meta?.renewsBatch);
    this.#hasTags = this.hasTags;
    this.#hasOnlyExpiries = metas.every((meta, i) => {
      // Metadata that is shared with the previous write has already been checked.
      if (!meta || meta === metas[i - 1]) return true;
      return meta.expiresAt !== undefined && Object.keys(meta).length === 1;
    });
  }

  /** Whether the bytes are in memory. */
  get isLoaded(): boolean {
    return this.#bytes !== undefined;
  }

  /**
   * Returns a verified in-memory copy. Returns the frame itself if it is already loaded or too large to load.
   */
  load(): Frame {
    if (this.#bytes !== undefined || this.length > MAX_LOADED_BYTES) return this;
    const source = this.#source as FrameSource;
    const bytes = source.scan?.(this.#at, this.length) ?? this.bytes;
    if (!isHeaderValid(bytes, this.#valuesAt)) {
      source.reportCorruption(`the header of the frame at byte ${this.#at}`);
    }
    const frame = new Frame(bytes, this.bucket, this.writerId);
    if (!frame.verifyChecksums()) source.reportCorruption(`a value of the frame at byte ${this.#at}`);
    return frame;
  }

  /** The writes, ascending by sequence number. Cached while the frame is loaded. */
  get entries(): readonly Entry[] {
    if (this.#entries !== undefined) return this.#entries;
    const entries = this.keys().map((key, i) => this.entry(i, key));
    if (this.#bytes !== undefined) this.#entries = entries;
    return entries;
  }

  /** Returns write `i`. The caller passes `keys()[i]`. */
  entry(i: number, key: string): Entry {
    return new FrameEntry(key, this, i, this.check(i), this.valueEnd(i - 1), this.valueEnd(i));
  }

  /** The sequence numbers of the writes. */
  get seqs(): Intervals {
    if (this.isDense) return [this.first, this.last];
    const intervals = [this.first];
    for (let i = 1; i < this.count; i++) {
      const previous = this.seq(i - 1);
      const seq = this.seq(i);
      // A gap ends one interval and starts the next.
      if (seq > previous + 1) intervals.push(previous, seq);
    }
    intervals.push(this.last);
    return intervals;
  }

  /** The whole frame. Reads from the source if the frame is not loaded. */
  get bytes(): Buffer {
    return this.#bytes ?? (this.#source as FrameSource).read(this.#at, this.length);
  }

  /** Whether the sequence numbers are consecutive. */
  get isDense(): boolean {
    return this.#seqs === undefined;
  }

  /** The highest sequence number. */
  get last(): number {
    return this.seq(this.count - 1);
  }

  seq(i: number): number {
    if (this.#seqs === undefined) return this.first + i;
    return this.first + (this.#seqs[i] as number);
  }

  /** Returns the index of the first write with at least this sequence number. */
  findIndex(seq: number): number {
    if (this.#seqs === undefined) return Math.min(Math.max(0, seq - this.first), this.count);
    return lowerBound(this.count, (i) => this.seq(i) >= seq);
  }

  stamp(i: number): Stamp {
    const listed = this.#stamps?.[i];
    if (typeof listed === 'bigint') return listed as Stamp;
    if (listed !== undefined) return (this.#stamp + BigInt(listed)) as Stamp;
    if (i === 0 || this.#flags & ONE_STAMP) return this.#stamp;
    return (this.#stamp + BigInt(i)) as Stamp;
  }

  /** The lowest timestamp. */
  get minStamp(): Stamp {
    if (!this.#stamps) return this.#stamp;
    let lowest = this.stamp(0);
    for (let i = 1; i < this.count; i++) {
      const stamp = this.stamp(i);
      if (stamp < lowest) lowest = stamp;
    }
    return lowest;
  }

  /** The highest timestamp. */
  get maxStamp(): Stamp {
    if (!this.#stamps) return this.stamp(this.count - 1);
    let highest = this.stamp(0);
    for (let i = 1; i < this.count; i++) {
      const stamp = this.stamp(i);
      if (stamp > highest) highest = stamp;
    }
    return highest;
  }

  /** Whether each write's timestamp is exactly one higher than that of the previous write. */
  get hasConsecutiveStamps(): boolean {
    return (this.#flags & (LISTED | ONE_STAMP)) === 0;
  }

  /** Returns the atomic batch of a write. @throws MalformedMessage if the batch table is invalid */
  batch(i: number): BatchRange | undefined {
    return this.#flags & HAS_BATCHES ? findBatch(this.batchRuns, i) : undefined;
  }

  /** The atomic batches in the frame. @throws MalformedMessage if the batch table is invalid */
  get batchRuns(): readonly BatchRun[] {
    if ((this.#flags & HAS_BATCHES) === 0) return [];
    if (this.#batchRuns !== undefined) return this.#batchRuns;
    const header = this.#readHeader();
    const table = header.subarray(findRowsEnd(header));
    this.#batchRuns = readBatchTable(table, this);
    return this.#batchRuns;
  }

  /** Returns the stored checksum of write `i`. */
  check(i: number): number {
    return readUint32(this.#readHeader(), this.#getRowOffset(i) + ROW_CHECKSUM_OFFSET);
  }

  /** Returns the offset in `values` at which value `i` ends and the next value starts. `i` may be -1. */
  valueEnd(i: number): number {
    return i < 0 ? 0 : readUint32(this.#readHeader(), this.#getRowOffset(i));
  }

  /** The bytes of all values. */
  get values(): Buffer {
    return this.bytes.subarray(this.#valuesAt);
  }

  /**
   * Returns the keys of all writes, in order. The result is cached while the frame is loaded. The keys are
   * parsed from the bytes even for a locally encoded frame, because the original key strings may be
   * substrings that would keep a much larger string in memory.
   */
  keys(): readonly string[] {
    if (this.#keys !== undefined) return this.#keys;
    const header = this.#readHeader();
    const keys = parseKeys(header.toString('utf8', findKeys(header), this.#keysEnd));
    if (this.#bytes !== undefined) this.#keys = keys;
    return keys;
  }

  /** The keys as JSON text. */
  get packedKeys(): Buffer {
    const header = this.#readHeader();
    return header.subarray(findKeys(header), this.#keysEnd);
  }

  /**
   * Returns the text of a value, or `null` for a tombstone. A caller that passes the optional arguments saves
   * the read of the header.
   */
  value(i: number, start = this.valueEnd(i - 1), end = this.valueEnd(i), check?: number): string | null {
    if (start === end) return null;
    if (this.#bytes === undefined || this.#bytes[this.#valuesAt + start] === BINARY_MARK) {
      return toValueText(this.readValueBytes(i, start, end, check));
    }
    return this.#bytes.toString('utf8', this.#valuesAt + start, this.#valuesAt + end);
  }

  /** Returns the bytes of a value, which the caller must not change. A read from the disk is verified. */
  readValueBytes(i: number, start: number, end: number, check?: number): Buffer {
    if (this.#bytes !== undefined) return this.#bytes.subarray(this.#valuesAt + start, this.#valuesAt + end);
    const source = this.#source as FrameSource;
    const at = this.#at + this.#valuesAt + start;
    const value = source.scan?.(at, end - start) ?? source.read(at, end - start);
    const actual = computeChecksum(value, this.context(i), this.meta(i));
    const expected = check ?? this.check(i);
    if (actual !== expected) source.reportCorruption(`the value of ${this.writerId}.${this.seq(i)}`);
    return value;
  }

  context(i: number): VersionVector | undefined {
    if (this.#contextsAt === this.#valuesAt) return undefined;
    if (this.#bytes !== undefined || this.count < MIN_TABLE_WRITES) return this.contexts()[i];
    if (!(this.#contexts instanceof ContextTable)) {
      this.#contexts = new ContextTable(this.writerId, this.#readContextSection());
    }
    return this.#contexts.read(i, this.#source as FrameSource, this.#at + this.#contextsAt);
  }

  #readContextSection(): Buffer {
    return this.#readHeader().subarray(this.#contextsAt, this.#valuesAt);
  }

  /** Returns the contexts of all writes in order, or an empty list if no write has one. */
  contexts(): readonly (VersionVector | undefined)[] {
    if (this.#contextsAt === this.#valuesAt) return NONE;
    if (this.#contexts && !(this.#contexts instanceof ContextTable)) return this.#contexts;
    if (lastContexts?.frame !== this) {
      lastContexts = { frame: this, contexts: unpackContexts(this.writerId, this.#readContextSection()) };
    }
    if (this.#bytes !== undefined) this.#contexts = lastContexts.contexts;
    return lastContexts.contexts;
  }

  /** Whether any write has metadata. */
  get hasMeta(): boolean {
    return this.#keysEnd < this.#contextsAt;
  }

  /** Whether any write has tags. It needs no disk read. */
  get hasTags(): boolean {
    return this.#hasTags ?? this.metas().some((meta) => meta?.tags);
  }

  meta(i: number): EntryMeta | undefined {
    if (!this.hasMeta) return undefined;
    if (this.#hasOnlyExpiries) return this.#rebuildMeta(i);
    const isAtHand = this.#bytes !== undefined || lastMetas?.frame === this;
    if (isAtHand || this.count < MIN_TABLE_WRITES) return this.metas()[i];
    const at = this.#keysEnd + META_PREFIX;
    this.#metaTable ??= new MetaTable(this.#readHeader().subarray(at, this.#contextsAt), this.metas());
    if (this.#metaTable.isScanned(i)) return this.metas()[i];
    return this.#metaTable.read(i, this.#source as FrameSource, this.#at + at);
  }

  readMeta(i: number): ReadMeta {
    return (this.#hasPlainReadMeta ? this.#rebuildMeta(i) : this.meta(i)) ?? NO_READ_META;
  }

  /** Rebuilding the metadata from the expiry time saves reading the header of an unloaded frame. */
  #rebuildMeta(i: number): EntryMeta | undefined {
    const expiresAt = this.expiry(i);
    return expiresAt === Infinity ? undefined : { expiresAt };
  }

  /** Returns the expiry time in the metadata of a write, in milliseconds since 1970, or `Infinity`. */
  expiry(i: number): number {
    const expiries = this.#expiries;
    if (expiries === undefined) return this.metas()[i]?.expiresAt ?? Infinity;
    return typeof expiries === 'number' ? expiries : (expiries[i] as number);
  }

  /** Returns the metadata of all writes in their order, or an empty list if no write has any. */
  metas(): readonly (EntryMeta | undefined)[] {
    if (!this.hasMeta) return NONE;
    if (this.#metas !== undefined) return this.#metas;
    if (lastMetas?.frame !== this) {
      const text = this.#readHeader().toString('utf8', this.#keysEnd + META_PREFIX, this.#contextsAt);
      lastMetas = { frame: this, metas: unpackMetas(text) };
    }
    if (this.#bytes !== undefined) this.#metas = lastMetas.metas;
    return lastMetas.metas;
  }

  /** Whether every value matches its checksum. */
  verifyChecksums(): boolean {
    const { buffer, byteOffset, length } = this.values;
    let start = 0;
    for (let i = 0; i < this.count; i++) {
      const end = this.valueEnd(i);
      if (end < start || end > length) return false;
      const value = new Uint8Array(buffer, byteOffset + start, end - start);
      if (computeChecksum(value, this.context(i), this.meta(i)) !== this.check(i)) return false;
      start = end;
    }
    return true;
  }

  #getRowOffset(i: number): number {
    return FIXED_HEADER_BYTES + this.bucket.length + ROW_BYTES * i;
  }

  /**
   * Returns verified bytes that start with the header. Reads them from the source if the frame is not loaded.
   */
  #readHeader(): Buffer {
    if (this.#bytes !== undefined) return this.#bytes;
    if (lastHeader?.frame === this) return lastHeader.header;
    const source = this.#source as FrameSource;
    const header = source.read(this.#at, this.#valuesAt);
    if (!isHeaderValid(header, this.#valuesAt)) {
      source.reportCorruption(`the header of the frame at byte ${this.#at}`);
    }
    lastHeader = { frame: this, header };
    return header;
  }
}

/*
 * Caches for the most recently used frame. Callers usually read all writes of a frame in sequence. Without
 * the caches, each write would parse the whole header again, which takes quadratic time.
 */
let lastHeader: { readonly frame: Frame; readonly header: Buffer } | undefined;
let lastContexts:
  { readonly frame: Frame; readonly contexts: readonly (VersionVector | undefined)[] } | undefined;
let lastMetas: { readonly frame: Frame; readonly metas: readonly (EntryMeta | undefined)[] } | undefined;

const NONE: readonly undefined[] = [];
const NO_BYTES = new Uint8Array();
const NO_READ_META: ReadMeta = {};

const isInMemory = (write: Entry): write is FrameEntry => write instanceof FrameEntry && write.frame.isLoaded;

function packEntries(writes: readonly Entry[]): PackedValues {
  if (writes.every(isInMemory)) return packBytes(writes);
  return packValues(
    writes.map((write) => (write instanceof FrameEntry ? write.readBytes() : (write.value ?? ''))),
  );
}

/** A write in a frame. Its value, context and metadata are read lazily. */
export class FrameEntry implements Entry {
  readonly key: string;
  readonly check: number;
  readonly frame: Frame;
  /** The position of the value in `Frame.values`. */
  readonly valueStart: number;
  readonly valueEnd: number;
  readonly #i: number;
  #stamp: Stamp | undefined;

  constructor(key: string, frame: Frame, i: number, check: number, valueStart: number, valueEnd: number) {
    this.valueStart = valueStart;
    this.valueEnd = valueEnd;
    this.key = key;
    this.check = check;
    this.frame = frame;
    this.#i = i;
  }

  /** Returns a copy that uses another string instance for the same key. */
  withKey(key: string): FrameEntry {
    return new FrameEntry(key, this.frame, this.#i, this.check, this.valueStart, this.valueEnd);
  }

  get writerId(): WriterId {
    return this.frame.writerId;
  }

  get seq(): number {
    return this.frame.seq(this.#i);
  }

  get stamp(): Stamp {
    this.#stamp ??= this.frame.stamp(this.#i);
    return this.#stamp;
  }

  get value(): string | null {
    return this.frame.value(this.#i, this.valueStart, this.valueEnd, this.check);
  }

  /** Returns the value without decoding it. A tombstone has no bytes. */
  readBytes(): Uint8Array {
    if (this.valueBytes === 0) return NO_BYTES;
    return this.frame.readValueBytes(this.#i, this.valueStart, this.valueEnd, this.check);
  }

  /** The size of the value. Does not read the value. */
  get valueBytes(): number {
    return this.valueEnd - this.valueStart;
  }

  get context(): VersionVector | undefined {
    return this.frame.context(this.#i);
  }

  get batch(): BatchRange | undefined {
    return this.frame.batch(this.#i);
  }

  get meta(): EntryMeta | undefined {
    return this.frame.meta(this.#i);
  }

  get readMeta(): ReadMeta {
    return this.frame.readMeta(this.#i);
  }
}
