import { Buffer } from 'node:buffer';
import { getHeapStatistics } from 'node:v8';
import { isBinaryText } from '../../../model/base/stored-value.ts';
import { decodeValue } from '../../../contract/key-value-validation.ts';
import type { WallClock } from '../../../model/ttl.ts';
import { copyParsed } from '../../../contract/copy-parsed.ts';
import { type ParsedValue, ParsedValues } from './parsed-values.ts';

/** The fields of a row of the index. `START` counts all bytes since the allocation, so it never wraps. */
const POSITION = 0;
const START = 1;
const LENGTH = 2;
const EXPIRES_AT = 3;
const ROW_FIELDS = 4;
/** The index has one row for this many bytes of the cache, and so takes a quarter of it. */
const BYTES_PER_ROW = 128;

/** The cache starts small, so that a peer with few reads uses little memory. */
const INITIAL_BYTES = 2 ** 18;
const GROWTH_FACTOR = 4;
/** A larger value would evict many others, and decoding it costs much more than its system call. */
export const MAX_CACHED_VALUE_BYTES = 2 ** 16;
/** Parsed values may use this share of the cache, and this share of the heap. */
const PARSED_CACHE_SHARE = 0.5;
const PARSED_HEAP_SHARE = 0.01;

/** A value from the ring, or one that is already parsed. */
type Hit = ParsedValue | { readonly text: string; readonly expiresAt: number; readonly position: number };

/** A cache accepts this many values without any hit, and then one value in `MISSES_PER_ADMISSION`. */
const ADMISSION_BURST = 1024;
const MISSES_PER_ADMISSION = 16;

/** Each hit admits this many written values, because many of them are read only at other peers. */
const WRITES_PER_HIT = 4;
/** A written value costs one more credit per this many bytes, so that large ones cannot evict the whole cache. */
const BYTES_PER_CREDIT = 1024;

/** Limits insertions while they rarely lead to hits. Each hit pays for one insertion. */
class AdmissionPolicy {
  #credit = ADMISSION_BURST;

  recordHit(): void {
    if (this.#credit < ADMISSION_BURST) this.#credit++;
  }

  /** Returns whether to insert the value of a miss. */
  admit(): boolean {
    this.#credit += 1 / MISSES_PER_ADMISSION;
    if (this.#credit < 1) return false;
    this.#credit--;
    return true;
  }
}

/**
 * Recently read or written values, by the position of their write in one open store. A position never names another
 * write, so the cache needs no invalidation.
 *
 * The values are in a ring buffer, where new ones overwrite the oldest. The index has one possible row for each
 * position. Both are outside the JavaScript heap, so their size is exact and they cause no garbage collection.
 * Based on the circular log and lossy index of Lim et al., "MICA", 2014.
 *
 * An embedded peer also keeps the values that it reads repeatedly in parsed form. See `decode`.
 */
export class ValueCache {
  hits = 0;
  misses = 0;
  /** The limit on the ring and its index. */
  #maxBytes: number;
  #ring = Buffer.alloc(0);
  #rows = new Float64Array(0);
  /** The `START` of the next value. */
  #end = 0;
  #parsed: ParsedValues | undefined;
  #lastHit: Hit | undefined;
  readonly #ringAdmission = new AdmissionPolicy();
  readonly #parsedAdmission = new AdmissionPolicy();
  /** It is separate from the credit of reads, so that writes cannot exhaust that. */
  #writeCredit = ADMISSION_BURST;

  /** @param maxBytes the limit on the values and their index together. 0 disables the cache. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** The allocated memory. */
  get bytes(): number {
    return this.#ringBytes + (this.#parsed?.bytes ?? 0);
  }

  get #ringBytes(): number {
    return this.#ring.length + this.#rows.byteLength;
  }

  /** Returns the value of a write, unless it is not cached or has expired. */
  get(position: number, now: WallClock): string | undefined {
    const hit = this.#parsed?.get(position) ?? this.#find(position);
    if (!hit || hasExpired(hit, now)) {
      this.misses++;
      return undefined;
    }
    this.hits++;
    this.#ringAdmission.recordHit();
    this.#writeCredit = Math.min(ADMISSION_BURST, this.#writeCredit + WRITES_PER_HIT);
    this.#lastHit = hit;
    return hit.text;
  }

  /** Like `decodeValue`, but faster for the text that `get` has just returned. The result is never shared. */
  decode(text: string): unknown {
    const hit = this.#lastHit;
    this.#lastHit = undefined;
    if (hit?.text !== text) return decodeValue(text);
    if ('value' in hit) {
      this.#parsedAdmission.recordHit();
      return copyParsed(hit.value);
    }
    const value = decodeValue(text);
    if (isBinaryText(text)) return value;
    if (!this.#parsedAdmission.admit()) return value;
    this.#parsed ??= this.#createParsedValues();
    const isKept = this.#parsed.offer(hit.position, { text, expiresAt: hit.expiresAt, value });
    return isKept ? copyParsed(value) : value;
  }

  /** Shrinks the ring to make room. A peer with only remote clients keeps the whole ring. */
  #createParsedValues(): ParsedValues {
    const heapShare = PARSED_HEAP_SHARE * getHeapStatistics().heap_size_limit;
    const bytes = Math.floor(Math.min(PARSED_CACHE_SHARE * this.#maxBytes, heapShare));
    this.#maxBytes -= bytes;
    if (this.#ringBytes > this.#maxBytes) this.#reallocate();
    return new ParsedValues(bytes);
  }

  #find(position: number): Hit | undefined {
    const rows = this.#rows;
    if (rows.length === 0) return undefined;
    const row = this.#getRow(position);
    if (rows[row + POSITION] !== position) return undefined;
    const length = rows[row + LENGTH] as number;
    // An unused row has only zeros, and no value is empty.
    if (length === 0) return undefined;
    const start = rows[row + START] as number;
    const isOverwritten = this.#end - start > this.#ring.length;
    if (isOverwritten) return undefined;
    const expiresAt = rows[row + EXPIRES_AT] as number;
    const offset = start % this.#ring.length;
    return { text: this.#ring.toString('utf8', offset, offset + length), expiresAt, position };
  }

  /**
   * Offers the value of a miss.
   * @param expiresAt milliseconds since 1970, or `Infinity`
   */
  set(position: number, value: string, expiresAt: number): void {
    // The number of characters is a lower bound, which saves measuring a large value.
    if (value.length > MAX_CACHED_VALUE_BYTES) return;
    if (this.#ringAdmission.admit()) this.insert(position, value, expiresAt);
  }

  /** Whether recent hits justify decoding this many new writes. A peer that only writes soon stops paying. */
  acceptsWrites(count: number): boolean {
    return this.#writeCredit >= count;
  }

  /** Charges a new write of this size, and returns whether the caller may `insert` its value. */
  admitWrite(bytes: number): boolean {
    if (!this.acceptsWrites(1)) return false;
    const isSmall = bytes <= MAX_CACHED_VALUE_BYTES;
    this.#writeCredit -= isSmall ? 1 + Math.floor(bytes / BYTES_PER_CREDIT) : 1;
    return isSmall;
  }

  insert(position: number, value: string, expiresAt: number): void {
    if (this.#maxBytes < BYTES_PER_ROW) return;
    const length = Buffer.byteLength(value);
    if (length > MAX_CACHED_VALUE_BYTES) return;
    const isFull = this.#end + length > this.#ring.length;
    if (isFull && this.#ringBytes < this.#maxBytes) this.#reallocate();
    const ring = this.#ring;
    if (length > ring.length) return;
    // A value must be contiguous, so it skips a rest of the ring that is too short.
    const rest = ring.length - (this.#end % ring.length);
    if (length > rest) this.#end += rest;
    ring.write(value, this.#end % ring.length, length);
    const row = this.#getRow(position);
    this.#rows[row + POSITION] = position;
    this.#rows[row + START] = this.#end;
    this.#rows[row + LENGTH] = length;
    this.#rows[row + EXPIRES_AT] = expiresAt;
    this.#end += length;
  }

  /** Starts over with more memory, up to the limit. That is rare, so the old values are not copied. */
  #reallocate(): void {
    const wanted = Math.max(INITIAL_BYTES, GROWTH_FACTOR * this.#ringBytes);
    const bytes = Math.min(wanted, this.#maxBytes);
    this.#rows = new Float64Array(ROW_FIELDS * Math.floor(bytes / BYTES_PER_ROW));
    this.#ring = Buffer.alloc(bytes - this.#rows.byteLength);
    this.#end = 0;
  }

  #getRow(position: number): number {
    return (position * ROW_FIELDS) % this.#rows.length;
  }
}

const hasExpired = ({ expiresAt }: Hit, now: WallClock): boolean =>
  expiresAt !== Infinity && expiresAt <= now();
