import { firstWhere } from '../../model/base/lower-bound.js';
import type { BucketName, OriginId } from '../../model/base/ids.js';
import { type Cell, EMPTY_CELL } from '../../model/cell.js';
import { isCheckOfValue } from '../../model/checksum.js';
import { type Dot, isSameDot } from '../../model/vector/dot.js';
import { compareEntries, type Entry } from '../../model/entry.js';
import type { Frame } from '../../protocol/frame/frame.js';
import type { IndexRange } from '../../replica/state/key-range.js';
import type { View } from '../../replica/core/store-view.js';
import { BucketIndex, type Places } from './bucket-index.js';
import { Column } from './column.js';
import type { Placed } from './frame-location.js';

/**
 * How the writes of a frame come to stand: `alone`, each in the place of all that stood under its key; `new`, the same where
 * nothing did, and no key comes twice; or `beside` the others of their keys.
 */
export type Standing = 'alone' | 'new' | 'beside';

/** Heap bytes that the index keeps for each frame, until compaction merges the frame with others. */
export const FRAME_BYTES = 400;

/**
 * All that is in memory of the log: where what stands lies in it. Changes come from `commit` and from a replay alike, in the
 * order of the log.
 */
export class Index implements View {
  readonly #buckets = new Map<BucketName, BucketIndex>();
  /** In the order of the log. */
  #frames: Placed[] = [];
  readonly #checks = new Column();
  #standingBytes = 0;
  /** The frame that was read last in the order of dots, as the next dots are mostly in it too. */
  #lastOpened: { readonly frame: Frame; readonly whole: Frame; readonly keys: readonly string[] } | undefined;

  /** About how much of the log stands. */
  get standingBytes(): number {
    return this.#standingBytes;
  }

  get frameCount(): number {
    return this.#frames.length;
  }

  /** Estimated heap bytes of the whole index. */
  get heapBytes(): number {
    let bytes = FRAME_BYTES * this.#frames.length;
    for (const { keyBytes } of this.#buckets.values()) bytes += keyBytes;
    return bytes;
  }

  /** Frees the memory of a closed store, so that the store fits in the heap when it is opened again. */
  clear(): void {
    this.#buckets.clear();
    this.#frames = [];
  }

  get buckets(): Iterable<BucketName> {
    return this.#buckets.keys();
  }

  /** Returns the origins that have frames in a bucket. */
  origins(name: BucketName): Iterable<OriginId> {
    return this.#buckets.get(name)?.origins ?? [];
  }

  /** A frame has come to the end of the log, and its writes stand. */
  take(frame: Frame, segment: number, how: Standing): Placed {
    const placed = { frame, base: this.#checks.end, segment, standing: 0, dead: 0 };
    const [checks, bucket] = [frame.checks(), this.#bucket(frame.bucket)];
    this.#frames.push(placed);
    bucket.add(placed);
    for (const check of checks) {
      this.#checks.push(check);
      if (!isCheckOfValue(check)) placed.dead++;
    }
    placed.standing = frame.count;
    this.#standingBytes += frame.length;
    const keys = frame.keys();
    for (let i = 0; i < keys.length; i++) {
      const [key, place] = [keys[i] as string, placed.base + i];
      if (how === 'new') bucket.insert(key, place);
      else if (how === 'alone') this.#replace(bucket, key, place);
      else this.#join(bucket, key, place);
    }
    return placed;
  }

  /** The write at this place stands alone under its key. */
  #replace(bucket: BucketIndex, key: string, place: number): void {
    const former = bucket.places.get(key);
    if (former === undefined) return bucket.insert(key, place);
    if (typeof former === 'number') this.#uncount(former);
    else for (const one of former) this.#uncount(one);
    bucket.places.set(key, place);
  }

  /** The write at this place stands beside the others of its key; a copy of one takes its place. */
  #join(bucket: BucketIndex, key: string, place: number): void {
    const others = listOf(bucket.places.get(key)).filter(
      (other) => !isSameDot(this.#dotAt(other), this.#dotAt(place)),
    );
    if (others.length === 0) return this.#replace(bucket, key, place);
    this.#leave(bucket, key, others);
    bucket.places.set(key, [...others, place]);
  }

  /** The write with this dot stands no more under its key. */
  remove(name: BucketName, key: string, dot: Dot): void {
    const bucket = this.#bucket(name);
    const rest = listOf(bucket.places.get(key)).filter((place) => !isSameDot(this.#dotAt(place), dot));
    this.#leave(bucket, key, rest);
  }

  /** Only these are left of what stands under the key. */
  #leave(bucket: BucketIndex, key: string, rest: readonly number[]): void {
    const former = listOf(bucket.places.get(key));
    for (const place of former) if (!rest.includes(place)) this.#uncount(place);
    if (rest.length > 0) bucket.places.set(key, rest.length > 1 ? rest : (rest[0] as number));
    else if (former.length > 0) bucket.remove(key);
  }

  /** The write at this place stands no more. */
  #uncount(place: number): void {
    const placed = this.#find(place);
    placed.standing--;
    this.#standingBytes -= placed.frame.length / placed.frame.count;
    if (!isCheckOfValue(this.#checks.get(place))) placed.dead--;
  }

  /** Whether the write at this place stands under the key. */
  stands(name: BucketName, key: string, place: number): boolean {
    const places = this.#buckets.get(name)?.places.get(key);
    return typeof places === 'number' ? places === place : (places?.includes(place) ?? false);
  }

  /** The frames of the oldest segment. */
  *framesIn(segment: number): Iterable<Placed> {
    for (const placed of this.#frames) {
      if (placed.segment !== segment) return;
      yield placed;
    }
  }

  /** Nothing stands in this segment any more, the oldest one: its frames are forgotten. */
  forget(segment: number): void {
    const from = firstWhere(this.#frames.length, (i) => (this.#frames[i] as Placed).segment !== segment);
    this.#frames = this.#frames.slice(from);
    this.#checks.forgetBelow(this.#frames[0]?.base ?? this.#checks.end);
    for (const bucket of this.#buckets.values()) bucket.forget(segment);
  }

  get(name: BucketName, key: string): Cell {
    const places = this.#buckets.get(name)?.places.get(key);
    return places === undefined ? EMPTY_CELL : this.#cell(key, places);
  }

  /** All cells, in no order. */
  *all(name: BucketName): Iterable<Cell> {
    for (const [key, places] of this.#buckets.get(name)?.places ?? []) yield this.#cell(key, places);
  }

  /** Those in which several writes stand, in no order. */
  *crowded(name: BucketName): Iterable<Cell> {
    for (const [key, places] of this.#buckets.get(name)?.places ?? [])
      if (typeof places !== 'number') yield this.#cell(key, places);
  }

  *cells(name: BucketName, range: IndexRange): Iterable<Cell> {
    const bucket = this.#buckets.get(name);
    for (const key of bucket?.order.within(range) ?? [])
      yield this.#cell(key, bucket?.places.get(key) as Places);
  }

  dots(...range: Parameters<View['dots']>): Iterable<Entry> {
    return this.#rows(false, ...range);
  }

  tombstones(...range: Parameters<View['tombstones']>): Iterable<Entry> {
    return this.#rows(true, ...range, 'rising');
  }

  #rows(deadOnly: boolean, ...range: Parameters<View['dots']>): Iterable<Entry> {
    const [name, origin, lo, hi, order] = range;
    const frames = this.#buckets.get(name)?.framesOf(origin);
    return frames?.entries(lo, hi, order, (placed) => this.#standingIn(placed, lo, hi, deadOnly)) ?? [];
  }

  #standingIn(placed: Placed, lo: number, hi: number, deadOnly: boolean): Entry[] {
    if ((deadOnly ? placed.dead : placed.standing) === 0) return [];
    const { frame, base } = placed;
    const [from, to] = [frame.firstFrom(lo), frame.firstFrom(hi + 1)];
    if (from === to) return [];
    const { whole, keys } = this.#opened(frame, deadOnly);
    const entries: Entry[] = [];
    for (let i = from; i < to; i++) {
      const key = keys[i] as string;
      if (!this.stands(frame.bucket, key, base + i)) continue;
      const check = this.#checks.get(base + i);
      if (!deadOnly || !isCheckOfValue(check)) entries.push(whole.entry(i, key, check));
    }
    return entries;
  }

  /** Whoever goes through the writes of an origin mostly wants their values too: one read instead of one for each, or for each gap. */
  #opened(frame: Frame, deadOnly: boolean): { readonly whole: Frame; readonly keys: readonly string[] } {
    if (deadOnly) return { whole: frame, keys: frame.keys() };
    if (this.#lastOpened?.frame !== frame) {
      const whole = frame.atHand();
      this.#lastOpened = { frame, whole, keys: whole.keys() };
    }
    return this.#lastOpened;
  }

  #cell(key: string, places: Places): Cell {
    if (typeof places === 'number') return [this.entryAt(key, places)];
    return places.map((place) => this.entryAt(key, place)).sort(compareEntries);
  }

  entryAt(key: string, place: number): Entry {
    const placed = this.#find(place);
    return placed.frame.entry(place - placed.base, key, this.#checks.get(place));
  }

  #dotAt(place: number): Dot {
    const { frame, base } = this.#find(place);
    return { origin: frame.origin, seq: frame.seq(place - base) };
  }

  #find(place: number): Placed {
    return this.#frames[
      firstWhere(this.#frames.length, (i) => (this.#frames[i] as Placed).base > place) - 1
    ] as Placed;
  }

  #bucket(name: BucketName): BucketIndex {
    let bucket = this.#buckets.get(name);
    if (bucket === undefined) this.#buckets.set(name, (bucket = new BucketIndex()));
    return bucket;
  }
}

const listOf = (places: Places | undefined): readonly number[] =>
  places === undefined ? [] : typeof places === 'number' ? [places] : places;
