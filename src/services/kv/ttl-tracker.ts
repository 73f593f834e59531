import { setImmediate as nextTurn } from 'node:timers/promises';
import { withoutShadowed } from '../../model/renewals-and-invalidations.js';
import { Heap } from '../../model/base/binary-heap.js';
import type { BucketName, WriterId } from '../../model/base/ids.js';
import { ShardedMap } from '../../model/base/sharded-map.js';
import { copyString } from '../../model/base/bytes.js';
import { type Cell, isLive } from '../../model/cell.js';
import { isExpiringChecksum } from '../../model/entry-checksum.js';
import { isIdempotencyRecordKey } from '../../model/idempotency-record-keys.js';
import { type WallClock, findLastExpiry, hasValue } from '../../model/ttl.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { StoreView } from '../../replica/state/store-interface.js';
import type { Entry } from '../../model/entry.js';
import type { Engine, EngineListener, ReadableState } from '../../runtime/replica-engine-interface.js';
import { FrameUpdate } from '../../replica/core/frame-update.js';
import type { ChangeList } from '../../replica/core/inputs-and-effects.js';
import type { CopyChange } from '../../model/placement/placement-view.js';

/** The maximum number of expirations to emit, or tombstones to scan, before yielding to the event loop. */
const MAX_KEYS_PER_TURN = 1_000;
/**
 * The maximum time spent emitting expirations before yielding to the event loop, in milliseconds. Each
 * expiration may need a disk read.
 */
const SLICE_MS = 10;
/**
 * The longest timer delay, in milliseconds. A longer timer could fire far too late if the machine sleeps or
 * its clock is changed.
 */
const MAX_TIMER_MS = 60_000;
/** Stale entries are dropped by rebuilding the queue, but only once the queue exceeds this size. */
const MAX_STALE_EXPIRIES = 10_000;

/**
 * Returns the expiry time of a key, in milliseconds since 1970. The result is 0 if the key has no value, and
 * `Infinity` if the value has no TTL.
 */
export const findKeyExpiry = (cell: Cell): number => findLastExpiry(withoutShadowed(cell).filter(hasValue));

/**
 * An entry of the expiry queue. Entries with the same expiry time are sorted by `order`, which is their
 * insertion order. As a result, keys that are adjacent in the log expire one after another.
 */
interface QueuedExpiry {
  readonly bucket: BucketName;
  readonly key: string;
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly order: number;
}

type LoadListener = (bucket: BucketName, key: string, cell: Cell) => void;

const createHeap = (): Heap<QueuedExpiry> =>
  new Heap<QueuedExpiry>((a, b) => a.at < b.at || (a.at === b.at && a.order < b.order));

/**
 * Tracks the values that have a TTL, counts them, and reports each expiry. An expiry causes no write and no
 * network message, because each peer hides expired values on its own.
 */
export class ExpiryQueue {
  readonly #now: WallClock;
  readonly #onExpiry: (bucket: BucketName, key: string, at: number) => void;
  /** The expiry times by bucket and key, in milliseconds since 1970. */
  readonly #expiryTimes = new Map<BucketName, ShardedMap<number>>();
  #queue = createHeap();
  #timer: NodeJS.Timeout | undefined;
  #timerAt = Infinity;
  #generation = 0;
  #order = 0;
  /** Called for each key with a TTL that `load` finds. */
  onLoad: LoadListener | undefined;

  constructor(now: WallClock, onExpiry: (bucket: BucketName, key: string, at: number) => void) {
    this.#now = now;
    this.#onExpiry = onExpiry;
  }

  /** No queued expiry is earlier than this time, in milliseconds since 1970. */
  get nextAt(): number {
    return this.#queue.peek()?.at ?? Infinity;
  }

  /** Returns the number of unexpired values with a TTL in a bucket. */
  count(bucket: BucketName): number {
    return this.#expiryTimes.get(bucket)?.size ?? 0;
  }

  /** Updates the tracked expiry time of a key from its stored entries. */
  update(bucket: BucketName, key: string, cell: Cell): void {
    const at = findKeyExpiry(cell);
    if (at < Infinity && at > this.#now()) this.#enqueue(bucket, copyString(key), at);
    else this.#expiryTimes.get(bucket)?.delete(key);
    this.#schedule();
  }

  /** The same as `update`, for each write of a frame. */
  updateFrame({ bucket, frame, keys, start, before }: FrameUpdate): void {
    if (!frame.hasMeta && this.count(bucket) === 0) return;
    const now = this.#now();
    for (let i = start; i < start + before.length; i++) {
      const at = isExpiringChecksum(frame.check(i)) ? frame.expiry(i) : Infinity;
      if (at < Infinity && at > now) this.#enqueue(bucket, keys[i] as string, at);
      else this.#expiryTimes.get(bucket)?.delete(keys[i] as string);
    }
    this.#schedule();
  }

  /** Stops tracking the values of a bucket. */
  forget(bucket: BucketName): void {
    if (this.#expiryTimes.delete(bucket)) this.#rebuildQueue();
  }

  #enqueue(bucket: BucketName, key: string, at: number): void {
    let times = this.#expiryTimes.get(bucket);
    if (!times) this.#expiryTimes.set(bucket, (times = new ShardedMap<number>()));
    times.set(key, at);
    this.#queue.push({ bucket, key, at, order: this.#order++ });
  }

  #schedule(): void {
    if (this.#queue.size > MAX_STALE_EXPIRIES && this.#queue.size > 2 * this.#size) this.#rebuildQueue();
    this.#setTimer();
  }

  get #size(): number {
    return [...this.#expiryTimes.values()].reduce((sum, { size }) => sum + size, 0);
  }

  /**
   * Rebuilds the queue without its stale entries. These accumulate because renewing a TTL leaves the old
   * entry in the queue.
   */
  #rebuildQueue(): void {
    this.#queue = createHeap();
    for (const [bucket, times] of this.#expiryTimes)
      for (const [key, at] of times) this.#queue.push({ bucket, key, at, order: this.#order++ });
  }

  /**
   * Scans a newly opened store for values with a TTL, yielding to the event loop regularly.
   * @throws the store's error if it cannot be read
   */
  async load(view: StoreView, buckets: Iterable<BucketState>, isClosed: () => boolean): Promise<void> {
    const generation = ++this.#generation;
    // Clear the queue only if the store was reopened. On the first load, the queued expiries are still valid,
    // and clearing them would leave them untracked until the scan reaches their keys.
    if (generation > 1) {
      this.#expiryTimes.clear();
      this.#rebuildQueue();
    }
    for (const { name, policy, tombstones, vector } of [...buckets]) {
      if (!policy.canExpire || tombstones === 0) continue;
      for (const [writerId] of vector.clone().entries())
        for (let next = 1; next > 0;) {
          await nextTurn();
          if (generation !== this.#generation || isClosed()) return;
          next = this.#loadSlice(view, { name, policy }, writerId, next);
          this.#schedule();
        }
    }
  }

  /** @returns the sequence number to resume from, or 0 if the scan is complete */
  #loadSlice(
    view: StoreView,
    { name: bucket, policy }: Pick<BucketState, 'name' | 'policy'>,
    writerId: WriterId,
    from: number,
  ): number {
    let left = MAX_KEYS_PER_TURN;
    for (const entry of view.tombstones(bucket, writerId, from, Number.MAX_SAFE_INTEGER)) {
      if (left-- === 0) return entry.seq;
      if (!hasValue(entry) || policy.isReserved?.(entry.key) === true || isIdempotencyRecordKey(entry.key))
        continue;
      const cell = view.get(bucket, entry.key);
      const at = findKeyExpiry(cell);
      this.onLoad?.(bucket, entry.key, cell);
      if (this.#expiryTimes.get(bucket)?.get(entry.key) === at) continue;
      if (at < Infinity && at > this.#now()) this.#enqueue(bucket, copyString(entry.key), at);
    }
    return 0;
  }

  #setTimer(): void {
    const next = this.nextAt;
    if (next >= this.#timerAt) return;
    clearTimeout(this.#timer);
    this.#timerAt = next;
    this.#timer = setTimeout(
      () => this.#expireDueKeys(),
      Math.min(MAX_TIMER_MS, Math.max(0, next - this.#now())),
    );
    this.#timer.unref();
  }

  #expireDueKeys(): void {
    this.#timerAt = Infinity;
    const now = this.#now();
    const until = performance.now() + SLICE_MS;
    for (let left = MAX_KEYS_PER_TURN; left > 0 && performance.now() < until; left--) {
      const expiry = this.#queue.peek();
      if (!expiry || expiry.at > now) break;
      this.#queue.pop();
      const times = this.#expiryTimes.get(expiry.bucket);
      // Skip a stale entry: the key was overwritten or renewed.
      if (times?.get(expiry.key) !== expiry.at) continue;
      times.delete(expiry.key);
      this.#onExpiry(expiry.bucket, expiry.key, expiry.at);
    }
    this.#setTimer();
  }

  close(): void {
    this.#generation++;
    clearTimeout(this.#timer);
  }
}

/**
 * Called when the value of a key expires, with the key's last write. `expiresAt` is in milliseconds since
 * 1970.
 */
export type ExpiryListener = (bucket: BucketName, entry: Entry, expiresAt: number) => void;

/** Keeps an `ExpiryQueue` up to date with the engine's commits, and reloads it when the store is reopened. */
export class TtlTracker implements EngineListener {
  readonly #engine: Engine;
  readonly #expiries: ExpiryQueue;
  readonly #listeners: ExpiryListener[] = [];
  #loaded: ReadableState | undefined;
  #isLoading = false;

  constructor(engine: Engine) {
    this.#engine = engine;
    this.#expiries = new ExpiryQueue(
      () => engine.now(),
      (bucket, key, expiresAt) => this.#emitExpiry(bucket, key, expiresAt),
    );
  }

  addListener(listener: ExpiryListener): void {
    this.#listeners.push(listener);
  }

  /** Sets the function that `load` calls for each stored key with a TTL. */
  setLoadListener(listener: LoadListener): void {
    this.#expiries.onLoad = listener;
  }

  /**
   * Starts a background scan for stored values with a TTL. The scan runs once each time the store is opened.
   */
  load(): void {
    const { state } = this.#engine;
    if (state === this.#loaded) return;
    this.#loaded = state;
    this.#isLoading = true;
    void this.#expiries
      .load(state.view, this.#engine.buckets(), () => state.error !== undefined)
      // The error can be ignored. An unreadable store notifies the supervisor, which reopens the store.
      .catch(() => undefined)
      .then(() => (this.#isLoading &&= state !== this.#loaded));
  }

  /**
   * The time up to which the listeners have been notified of all expiries, in milliseconds since 1970. It is
   * `undefined` until the stored TTLs are loaded. Values that expire before then may not be reported.
   */
  get emittedUpTo(): number | undefined {
    this.load();
    return this.#isLoading ? undefined : Math.floor(Math.min(this.#engine.now(), this.#expiries.nextAt - 1));
  }

  /**
   * Returns the number of unexpired values that have a TTL. Note that the replica's statistics include these
   * values in the tombstone count.
   */
  count(bucket: BucketName): number {
    this.load();
    return this.#engine.failure ? 0 : this.#expiries.count(bucket);
  }

  onChanges(list: ChangeList): void {
    if (!this.#engine.bucket(list.bucket).policy.canExpire) return;
    if (list instanceof FrameUpdate) this.#expiries.updateFrame(list);
    else for (const { bucket, entry, cell } of list.changes) this.#expiries.update(bucket, entry.key, cell);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    if (after === undefined) this.#expiries.forget(bucket);
  }

  onClose(): void {
    this.#expiries.close();
  }

  /**
   * Notifies the listeners of an expiry. `expiresAt` comes from the queue, because reading it from the stored
   * entry would decode the TTLs of all entries in the same log frame.
   */
  #emitExpiry(bucket: BucketName, key: string, expiresAt: number): void {
    const { view, error } = this.#engine.state;
    const entry = error ? undefined : withoutShadowed(view.get(bucket, key)).at(-1);
    if (entry && !isLive(entry)) for (const listener of this.#listeners) listener(bucket, entry, expiresAt);
  }
}
