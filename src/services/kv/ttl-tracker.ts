import { setImmediate as nextTurn } from 'node:timers/promises';
import TinyQueue from 'tinyqueue';
import { withoutShadowed } from '../../model/renewals-and-invalidations.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { ShardedMap } from '../../model/base/sharded-map.ts';
import { copyString } from '../../model/base/bytes.ts';
import { type Cell, isPermanent } from '../../model/cell.ts';
import { isExpiringChecksum } from '../../model/entry-checksum.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { type WallClock, findLastExpiry, getExpiry, hasValue } from '../../model/ttl.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import type { Entry } from '../../model/entry.ts';
import type { Engine, EngineListener, ReadableState } from '../../runtime/engine.ts';
import { FrameUpdate } from '../../replica/core/frame-update.ts';
import type { ChangeList } from '../../replica/core/inputs-and-effects.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';

/** The maximum number of expirations to emit, or entries to scan, before yielding to the event loop. */
const MAX_KEYS_PER_TURN = 1_000;
/**
 * The maximum time spent emitting expirations before yielding to the event loop, in milliseconds. Each
 * expiration may need a disk read.
 */
const SLICE_MS = 10;
/**
 * The longest timer delay, in milliseconds. A longer timer could fire far too late if the machine sleeps or
 * its clock is changed, for example by the fake timers of a test.
 */
const MAX_TIMER_MS = 1_000;
/** Stale entries are dropped by rebuilding the queue, but only once the queue exceeds this size. */
const MAX_STALE_EXPIRIES = 10_000;

/**
 * Returns the expiry time of a key, in milliseconds since 1970. The result is 0 if the key has no value, and
 * `Infinity` if the value has no TTL.
 */
const findKeyExpiry = (cell: Cell): number => findLastExpiry(withoutShadowed(cell).filter(hasValue));

/** The progress of expiry in one bucket, in whole milliseconds since 1970. */
export interface ExpiryTimes {
  /** The listeners have been notified of all expiries between the start of `load` and this time. */
  readonly emittedUpTo: number;
  /** Every stored value that expires after this time is still to be reported to the listeners. */
  readonly lastExpiredAt: number;
  /** The time of the next queued expiry in any bucket. Default: none is queued. */
  readonly nextAt?: number;
}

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

type LoadListener = (bucket: BucketName, key: string, cell: Cell, startedAt: number) => void;

const createHeap = (): TinyQueue<QueuedExpiry> =>
  new TinyQueue<QueuedExpiry>([], (a, b) => a.at - b.at || a.order - b.order);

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
  /** For each bucket, the latest expiry time that has passed and is not queued. */
  readonly #lastExpired = new Map<BucketName, number>();
  /** Present during `load`. `reported` has the bucket and key of each expiry since its start. */
  #loading: { readonly since: number; readonly reported: Set<string> } | undefined;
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

  /** See `ExpiryTimes`. */
  get emittedUpTo(): number {
    // The expiry at `nextAt` has not been emitted yet, and a scan may still find any that follow its start.
    return Math.floor(Math.min(this.#now(), this.nextAt - 1, this.#loading?.since ?? Infinity));
  }

  readTimes(bucket: BucketName): ExpiryTimes {
    // A scan reports no value that expired before its start.
    const lastExpiredAt = Math.max(this.#lastExpired.get(bucket) ?? 0, this.#loading?.since ?? 0);
    return { emittedUpTo: this.emittedUpTo, lastExpiredAt: Math.ceil(lastExpiredAt) };
  }

  /** Returns the number of unexpired values with a TTL in a bucket. */
  count(bucket: BucketName): number {
    return this.#expiryTimes.get(bucket)?.size ?? 0;
  }

  /** Updates the tracked expiry time of a key from its stored entries. */
  update(bucket: BucketName, key: string, cell: Cell): void {
    this.track(bucket, key, findKeyExpiry(cell), this.#now());
  }

  /** Replaces the expiry time of a key. The queue reports it only if it is finite and later than `after`. */
  track(bucket: BucketName, key: string, at: number, after: number): void {
    if (at < Infinity && at > after) this.#enqueue(bucket, copyString(key), at);
    else this.#untrack(bucket, key, at);
    this.#schedule();
  }

  /** The same as `update`, for each write of a frame. */
  updateFrame({ bucket, frame, keys, start, before }: FrameUpdate): void {
    if (!frame.hasMeta && this.count(bucket) === 0) return;
    const now = this.#now();
    for (let i = start; i < start + before.length; i++) {
      const at = isExpiringChecksum(frame.check(i)) ? frame.expiry(i) : Infinity;
      if (at < Infinity && at > now) this.#enqueue(bucket, keys[i] as string, at);
      else this.#untrack(bucket, keys[i] as string, at);
    }
    this.#schedule();
  }

  /** Stops tracking the values of a bucket. */
  forget(bucket: BucketName): void {
    this.#lastExpired.delete(bucket);
    const wasTracked = this.#expiryTimes.delete(bucket);
    if (wasTracked) this.#rebuildQueue();
  }

  clear(): void {
    this.#loading = undefined;
    this.#expiryTimes.clear();
    this.#rebuildQueue();
  }

  #untrack(bucket: BucketName, key: string, at: number): void {
    this.#expiryTimes.get(bucket)?.delete(key);
    if (at === Infinity) return;
    const lastExpiredAt = this.#lastExpired.get(bucket) ?? 0;
    if (at > lastExpiredAt) this.#lastExpired.set(bucket, at);
  }

  #enqueue(bucket: BucketName, key: string, at: number): void {
    const times = this.#expiryTimes.getOrInsertComputed(bucket, () => new ShardedMap<number>());
    times.set(key, at);
    this.#queue.push({ bucket, key, at, order: this.#order++ });
  }

  #schedule(): void {
    const { length } = this.#queue;
    const isMostlyStale = length > MAX_STALE_EXPIRIES && length > 2 * this.#size;
    if (isMostlyStale) this.#rebuildQueue();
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
    for (const [bucket, times] of this.#expiryTimes) {
      for (const [key, at] of times) this.#queue.push({ bucket, key, at, order: this.#order++ });
    }
  }

  /**
   * Scans the store for values with a TTL, yielding to the event loop regularly. It replaces a running scan,
   * and keeps the queued expiries.
   * @param since the scan reports the expiries after this time, in milliseconds since 1970
   * @throws the store's error if it cannot be read
   */
  async load(
    view: StoreView,
    buckets: Iterable<BucketState>,
    since: number,
    isClosed: () => boolean,
  ): Promise<void> {
    this.#loading = { since, reported: new Set() };
    this.#generation++;
    const generation = this.#generation;
    for (const { name, policy, collectable, vector } of [...buckets]) {
      if (!policy.canExpire || collectable === 0) continue;
      for (const [writerId] of vector.clone().entries()) {
        let next: number | undefined = 1;
        while (next !== undefined) {
          await nextTurn();
          if (generation !== this.#generation || isClosed()) return;
          next = this.#loadSlice(view, { name, policy }, writerId, next);
        }
      }
    }
    this.#loading = undefined;
  }

  /** @returns the sequence number to resume from, or `undefined` if the scan is complete */
  #loadSlice(
    view: StoreView,
    { name: bucket, policy }: Pick<BucketState, 'name' | 'policy'>,
    writerId: WriterId,
    from: number,
  ): number | undefined {
    // A value that has expired since the start of the scan must still be reported.
    const since = this.#loading?.since ?? this.#now();
    let left = MAX_KEYS_PER_TURN;
    for (const entry of view.collectable(bucket, writerId, from, Number.MAX_SAFE_INTEGER)) {
      if (left === 0) return entry.seq;
      left--;
      if (!hasValue(entry)) continue;
      if (policy.isReserved?.(entry.key)) continue;
      if (isInternalRecordKey(entry.key)) continue;
      const cell = policy.resolve(view.get(bucket, entry.key));
      const at = findKeyExpiry(cell);
      this.onLoad?.(bucket, entry.key, cell, since);
      const isTracked = this.#expiryTimes.get(bucket)?.get(entry.key) === at;
      if (isTracked) continue;
      const wasReported = this.#loading?.reported.has(`${bucket} ${entry.key}`);
      if (wasReported) continue;
      this.track(bucket, entry.key, at, since);
    }
    return undefined;
  }

  #setTimer(): void {
    const next = this.nextAt;
    if (next >= this.#timerAt) return;
    clearTimeout(this.#timer);
    this.#timerAt = next;
    const remainingMs = Math.max(0, next - this.#now());
    this.#timer = setTimeout(() => this.#expireDueKeys(), Math.min(remainingMs, MAX_TIMER_MS));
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
      this.#untrack(expiry.bucket, expiry.key, expiry.at);
      this.#loading?.reported.add(`${expiry.bucket} ${expiry.key}`);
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
 * Called when the value of a key expires, or a window of a counter. `cell` has the key's unshadowed writes, and
 * `entry` is the last of them. `expiresAt` is in milliseconds since 1970.
 */
export type ExpiryListener = (bucket: BucketName, entry: Entry, expiresAt: number, cell: Cell) => void;

/** Keeps an `ExpiryQueue` up to date with the engine's commits, and reloads it when the store is reopened. */
export class TtlTracker implements EngineListener {
  readonly #engine: Engine;
  readonly #expiries: ExpiryQueue;
  /** The counters with a window that expires before the others. That changes their value. */
  readonly #windows: ExpiryQueue;
  #onLoad: LoadListener | undefined;
  readonly #listeners: ExpiryListener[] = [];
  #loaded: ReadableState | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
    const now = (): number => engine.now();
    const onExpiry = this.#emitExpiry.bind(this);
    this.#expiries = new ExpiryQueue(now, onExpiry);
    this.#windows = new ExpiryQueue(now, onExpiry);
    this.#expiries.onLoad = (bucket, key, cell, startedAt) => {
      if (cell.length > 1) this.#trackWindows(bucket, key, cell, startedAt);
      this.#onLoad?.(bucket, key, cell, startedAt);
    };
  }

  addListener(listener: ExpiryListener): void {
    this.#listeners.push(listener);
  }

  /** Sets the function that `load` calls for each stored key with a TTL. */
  setLoadListener(listener: LoadListener): void {
    this.#onLoad = listener;
  }

  /**
   * Starts a background scan for stored values with a TTL. The scan runs once each time the store is opened.
   */
  load(): void {
    const { state } = this.#engine;
    if (state === this.#loaded) return;
    const since = this.#emittedUpTo;
    // A reopened store may have lost writes.
    if (this.#loaded) {
      this.#expiries.clear();
      this.#windows.clear();
    }
    this.#loaded = state;
    this.#scan(state, since);
  }

  /** Tracks the values that are visible again, because they will expire a second time. */
  onTimeStepBack(): void {
    const { state } = this.#engine;
    if (state === this.#loaded) this.#scan(state, this.#emittedUpTo);
  }

  /** A scan starts here, to report the expiries that the timer or an unfinished scan has not reached. */
  get #emittedUpTo(): number {
    return Math.min(this.#expiries.emittedUpTo, this.#windows.emittedUpTo);
  }

  #scan(state: ReadableState, since: number): void {
    void this.#expiries
      .load(state.view, this.#engine.buckets(), since, () => state.error !== undefined)
      // The error can be ignored. An unreadable store notifies the supervisor, which reopens the store.
      .catch(() => undefined);
  }

  readTimes(bucket: BucketName): ExpiryTimes {
    this.load();
    const keys = this.#expiries.readTimes(bucket);
    const windows = this.#windows.readTimes(bucket);
    return {
      emittedUpTo: Math.min(keys.emittedUpTo, windows.emittedUpTo),
      lastExpiredAt: Math.max(keys.lastExpiredAt, windows.lastExpiredAt),
      nextAt: Math.min(this.#expiries.nextAt, this.#windows.nextAt),
    };
  }

  /** Returns the number of unexpired values that have a TTL. */
  count(bucket: BucketName): number {
    this.load();
    return this.#engine.failure ? 0 : this.#expiries.count(bucket);
  }

  onExpiringChanges(list: ChangeList): void {
    if (!this.#engine.bucket(list.bucket).policy.canExpire) return;
    if (list instanceof FrameUpdate) {
      this.#expiries.updateFrame(list);
      return;
    }
    for (const { bucket, entry, before, cell } of list.changes) {
      this.#expiries.update(bucket, entry.key, cell);
      if (cell.length > 1 || before.length > 1) {
        this.#trackWindows(bucket, entry.key, cell, this.#engine.now());
      }
    }
  }

  /** Tracks the first window of a counter that ends later than `after`, unless it is the last window. */
  #trackWindows(bucket: BucketName, key: string, cell: Cell, after: number): void {
    const lastWindowEnd = findKeyExpiry(cell);
    let nextWindowEnd = Infinity;
    for (const entry of withoutShadowed(cell)) {
      const end = getExpiry(entry);
      if (end <= after) {
        // This window has ended, so `track` queues nothing and only advances `lastExpiredAt`.
        this.#windows.track(bucket, key, end, after);
      } else if (end < lastWindowEnd) {
        nextWindowEnd = Math.min(nextWindowEnd, end);
      }
    }
    this.#windows.track(bucket, key, nextWindowEnd, after);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    const isWiped = after === undefined;
    if (!isWiped) return;
    this.#expiries.forget(bucket);
    this.#windows.forget(bucket);
  }

  onClose(): void {
    this.#expiries.close();
    this.#windows.close();
  }

  /**
   * Notifies the listeners of an expiry. `expiresAt` comes from the queue, because reading it from the stored
   * entry would decode the TTLs of all entries in the same log frame.
   */
  #emitExpiry(bucket: BucketName, key: string, expiresAt: number): void {
    const { view, error } = this.#engine.state;
    if (error) return;
    const { policy } = this.#engine.bucket(bucket);
    const cell = policy.resolve(withoutShadowed(view.get(bucket, key)));
    const entry = cell.at(-1);
    if (!entry || cell.every(isPermanent)) return;
    if (cell.length > 1) this.#trackWindows(bucket, key, cell, expiresAt);
    for (const listener of this.#listeners) listener(bucket, entry, expiresAt, cell);
  }
}
