import { RumeurError } from '../model/base/errors.ts';
import {
  MEMORY_EFFECTS,
  MEMORY_HINT,
  MEMORY_STATES,
  type MemoryState,
  type MemoryStatus,
} from '../model/memory-state.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';
import type { Store } from '../storage/store-types.ts';
import { type JsHeap, MIB } from './js-heap.ts';

/**
 * The heap usage at which each memory state begins. Each value is an offset from `limits.heapPercent`, in
 * percentage points.
 */
const THRESHOLDS: Readonly<Record<MemoryState, number>> = {
  ok: -Infinity,
  warning: -15,
  full: 0,
  critical: 15,
};
/**
 * The peer refuses to open a store that would raise heap usage above this threshold. The threshold is higher
 * than that of the `critical` state, so that a peer can always restart with the data that it has accepted.
 */
const OPEN_THRESHOLD = 20;
/** To leave a memory state, heap usage must fall this many percentage points below that state's threshold. */
const HYSTERESIS = 2;
/** Commits of this size add far less than one point of even a small heap to the index. */
const MAX_UNCHECKED_BYTES = 8 * 2 ** 10;
/**
 * An upper bound on a key's total memory use, as a multiple of the size of its index entry. A key can use
 * more memory than its index entry, because TTLs and tags are stored outside the index.
 */
const MAX_GROWTH_FACTOR = 4;
/** The minimum reclaimable memory that justifies a compaction, in percentage points of the heap. */
const MIN_RECLAIMABLE_POINTS = 4;
/** The minimum heap growth that justifies measuring the heap again, in percentage points of the heap. */
const MIN_GROWTH_POINTS = 0.25;
/**
 * How often to force a new measurement under memory pressure. V8 does not collect garbage in an idle process,
 * so the last measurement would otherwise never be refreshed.
 */
const REMEASURE_MS = { warning: 60_000, full: 3_000, critical: 3_000 } as const;
/**
 * The minimum pause between two forced garbage collections, as a multiple of the duration of the last one.
 * Periodic collections then take at most 1/20 of the time.
 */
const COLLECTION_PAUSE_FACTOR = 20;

type MonitoredStore = Pick<Store, 'indexBytes' | 'reclaimableBytes' | 'compact'>;

export interface MemoryMonitorOptions {
  readonly heap: JsHeap;
  /** The value of the `limits.heapPercent` setting. */
  readonly heapPercent: number;
  /** Called when `state` has changed. */
  readonly onChange: (event: LogEvent) => void;
  /** Called when a compaction has failed. */
  readonly onError: (error: unknown) => void;
}

/**
 * Estimates the live heap of the process and derives the memory state from it.
 *
 * The estimate is the heap size after the last full garbage collection, plus the change in the size of the
 * store's index since then. It therefore includes the host application's memory, excludes garbage, and reacts
 * to writes immediately. The monitor also compacts the store when many small commits use too much of the
 * heap.
 *
 * Call `update` after each commit, and call `close` before closing the store.
 */
export class MemoryMonitor {
  state: MemoryState = 'ok';
  readonly #store: MonitoredStore;
  readonly #options: MemoryMonitorOptions;
  /** One percent of the heap. */
  readonly #pointBytes: number;
  readonly #unsubscribe: () => void;
  /** The live heap and the size of the index at the last measurement. */
  #measuredBytes = 0;
  #measuredIndexBytes = 0;
  #uncheckedBytes = 0;
  #collectionMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #isCollecting = false;
  #isCompacting = false;
  #isClosed = false;

  constructor(store: MonitoredStore, options: MemoryMonitorOptions) {
    this.#store = store;
    this.#options = options;
    this.#pointBytes = options.heap.maxBytes / 100;
    this.#unsubscribe = options.heap.onCollected(() => this.measure());
  }

  get status(): MemoryStatus {
    return {
      state: this.state,
      usedBytes: this.#usedBytes,
      limitBytes: Math.floor(this.#toBytes(THRESHOLDS.full)),
      indexBytes: this.#store.indexBytes,
    };
  }

  get #usedBytes(): number {
    return this.#measuredBytes + this.#store.indexBytes - this.#measuredIndexBytes;
  }

  #toBytes(threshold: number): number {
    return (this.#options.heapPercent + threshold) * this.#pointBytes;
  }

  /** Records the current heap usage as the live heap. Call it once at start-up, after `settleHeap`. */
  measure(): void {
    if (this.#isClosed) return;
    this.#measuredBytes = this.#options.heap.readUsedBytes();
    this.#measuredIndexBytes = this.#store.indexBytes;
    this.update();
    this.#scheduleMeasurement();
  }

  /** @param bytes the stored size of the commit */
  onCommit(bytes: number): void {
    this.#uncheckedBytes += bytes;
    // Under pressure, even a small delete may change the state.
    if (this.state === 'ok' && this.#uncheckedBytes < MAX_UNCHECKED_BYTES) return;
    this.#uncheckedBytes = 0;
    this.update();
  }

  /** Recomputes the memory state from the size of the store's index. This method makes no system call. */
  update(): void {
    const used = this.#usedBytes;
    const state = this.#findState(used);
    if (state !== this.state) {
      this.state = state;
      this.#scheduleMeasurement();
      this.#options.onChange(buildStateEvent(this.status));
    }
    const growth = used - this.#measuredBytes;
    const acceptsNewKeys = state === 'ok' || state === 'warning';
    const next = acceptsNewKeys ? THRESHOLDS.full : THRESHOLDS.critical;
    const worstCaseBytes = this.#measuredBytes + MAX_GROWTH_FACTOR * growth;
    const mayReachNext = worstCaseBytes >= this.#toBytes(next);
    if (mayReachNext && growth >= MIN_GROWTH_POINTS * this.#pointBytes) void this.#collect();
    // A compaction rewrites the whole log, which is expensive. Start one only if the memory that it would
    // free exceeds the remaining headroom below the `warning` threshold.
    const minReclaimBytes = Math.max(
      MIN_RECLAIMABLE_POINTS * this.#pointBytes,
      this.#toBytes(THRESHOLDS.warning) - used,
    );
    if (this.#store.reclaimableBytes >= minReclaimBytes) void this.#compact();
  }

  #findState(usedBytes: number): MemoryState {
    const currentRank = MEMORY_STATES.indexOf(this.state);
    const reached = MEMORY_STATES.findLast((state, rank) => {
      const wasReached = rank <= currentRank;
      const margin = wasReached ? HYSTERESIS : 0;
      return usedBytes >= this.#toBytes(THRESHOLDS[state] - margin);
    });
    return reached ?? 'ok';
  }

  #scheduleMeasurement(): void {
    clearTimeout(this.#timer);
    if (this.state === 'ok') return;
    const delayMs = Math.max(REMEASURE_MS[this.state], COLLECTION_PAUSE_FACTOR * this.#collectionMs);
    this.#timer = setTimeout(() => void this.#collect(), delayMs).unref();
  }

  async #collect(): Promise<void> {
    if (this.#isCollecting) return;
    this.#isCollecting = true;
    const startedAt = performance.now();
    await this.#options.heap.collect();
    this.#collectionMs = performance.now() - startedAt;
    this.#isCollecting = false;
    this.measure();
  }

  async #compact(): Promise<void> {
    if (this.#isCompacting) return;
    this.#isCompacting = true;
    try {
      await this.#store.compact();
      this.#isCompacting = false;
      if (!this.#isClosed) this.update();
    } catch (error) {
      // A failed compaction leaves `#isCompacting` set, so this monitor starts no other.
      if (!this.#isClosed) this.#options.onError(error);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    clearTimeout(this.#timer);
  }
}

/**
 * Runs a garbage collection if heap usage is above the `warning` threshold, so that garbage does not inflate
 * the initial memory state. Call it after loading the store.
 */
export async function settleHeap(heap: JsHeap, heapPercent: number): Promise<void> {
  const warningBytes = ((heapPercent + THRESHOLDS.warning) * heap.maxBytes) / 100;
  if (heap.readUsedBytes() >= warningBytes) await heap.collect();
}

/**
 * Returns a function that checks whether a store fits in the heap. Call that function repeatedly while the
 * store is loading, and pass it the current size of the index. If the store does not fit, the function
 * rejects with `LIMIT_REACHED` before V8 aborts the process.
 */
export function createLoadCheck(heap: JsHeap, heapPercent: number): (indexBytes: number) => Promise<void> {
  const toBytes = (threshold: number): number => ((heapPercent + threshold) * heap.maxBytes) / 100;
  let otherBytes = heap.readUsedBytes();
  return async (indexBytes) => {
    // Use the larger of the measured and the estimated size. The measurement misses the newest keys, which
    // are still in V8's young generation.
    const usedBytes = Math.max(heap.readUsedBytes(), otherBytes + indexBytes);
    if (usedBytes < toBytes(OPEN_THRESHOLD + HYSTERESIS)) return;
    await heap.collect();
    const liveBytes = heap.readUsedBytes();
    otherBytes = liveBytes - indexBytes;
    if (liveBytes < toBytes(OPEN_THRESHOLD)) return;
    throw new RumeurError(
      'LIMIT_REACHED',
      `the keys of the store do not fit in a heap of ${toMib(heap.maxBytes)} MB`,
      {
        hint: 'start the peer with a larger heap (NODE_OPTIONS=--max-old-space-size=<MB>); the data is unchanged',
      },
    );
  };
}

function buildStateEvent({ state, ...fields }: MemoryStatus): LogEvent {
  const usage = `${toMib(fields.usedBytes)} MB used, limit ${toMib(fields.limitBytes)} MB`;
  const event = `memory-${state}`;
  if (state === 'ok') {
    return { level: 'info', event, message: `the heap has free space again (${usage})`, fields };
  }
  const message = `${MEMORY_EFFECTS[state]} (${usage}): ${MEMORY_HINT}`;
  return { level: state === 'warning' ? 'warn' : 'error', event, message, fields };
}

const toMib = (bytes: number): number => Math.round(bytes / MIB);
