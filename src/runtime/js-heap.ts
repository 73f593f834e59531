import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { measureMemory } from 'node:vm';
import { resourceLimits } from 'node:worker_threads';

/** The old generation of the JavaScript heap. V8 aborts the process when it overflows. */
export interface JsHeap {
  readonly maxBytes: number;
  /** Returns the bytes in use, including garbage. */
  readUsedBytes(): number;
  /** Calls `listener` after each full garbage collection. Returns a function that unsubscribes. */
  onCollected(listener: () => void): () => void;
  /** Starts a full garbage collection, and resolves when it has finished. */
  collect(): Promise<void>;
}

const MIB = 2 ** 20;
/** With V8's default sizes, the old generation has at least this share of the whole heap. */
const DEFAULT_OLD_SHARE = 0.95;

/** The heap of this thread. */
export const processHeap: JsHeap = {
  maxBytes: findOldGenerationLimit(
    [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' '),
    getHeapStatistics().heap_size_limit,
    resourceLimits.maxOldGenerationSizeMb,
  ),

  readUsedBytes: () =>
    getHeapSpaceStatistics()
      .filter(({ space_name: name }) => !name.startsWith('new_'))
      .reduce((sum, space) => sum + space.space_used_size, 0),

  onCollected(listener) {
    const observer = new PerformanceObserver((list) => {
      const entries = list.getEntries() as { detail?: NodeGCPerformanceDetail }[];
      if (entries.some(({ detail }) => detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) listener();
    });
    observer.observe({ entryTypes: ['gc'] });
    return () => observer.disconnect();
  },

  // This is the only API that starts an incremental collection. `gc()` would block a leader for seconds.
  // If it fails, the next collection that V8 starts by itself gives the measurement.
  collect: () =>
    measureMemory({ execution: 'eager' }).then(
      () => undefined,
      () => undefined,
    ),
};

/**
 * Returns the size limit of the old generation, in bytes. V8 reports only the sum of both generations, which
 * is 176 MB for `--max-old-space-size=128`.
 * @param flags the options of Node.js; the last occurrence of an option counts
 * @param workerMib the limit of a worker thread, which the option overrides
 */
export function findOldGenerationLimit(flags: string, heapBytes: number, workerMib?: number): number {
  const readFlag = (space: string): number => {
    const matches = [...flags.matchAll(new RegExp(`--max[-_]${space}[-_]space[-_]size=(\\d+)`, 'g'))];
    return Number(matches.at(-1)?.[1] ?? 0) * MIB;
  };
  const configured = readFlag('old') || (workerMib ?? 0) * MIB;
  if (configured > 0 && configured < heapBytes) return configured;
  // The young generation takes three semi-spaces.
  return Math.floor(Math.min(heapBytes - 3 * readFlag('semi'), DEFAULT_OLD_SHARE * heapBytes));
}
