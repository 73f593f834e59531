import { totalmem } from 'node:os';
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { measureMemory, runInNewContext } from 'node:vm';
import { resourceLimits } from 'node:worker_threads';

/** The old generation of the JavaScript heap. V8 aborts the process when the old generation overflows. */
export interface JsHeap {
  readonly maxBytes: number;
  /** Returns the bytes in use, including garbage. */
  readUsedBytes(): number;
  /** Calls `listener` after each full garbage collection. Returns a function that unsubscribes. */
  onCollected(listener: () => void): () => void;
  /** Starts a full garbage collection, and resolves when it has finished. */
  collect(): Promise<void>;
}

export const MIB = 2 ** 20;
/** The size of V8's young generation, in semi-spaces. */
const YOUNG_SEMI_SPACES = 3;
/** With V8's default sizes, the old generation is at least this fraction of the whole heap. */
const DEFAULT_OLD_SHARE = 0.95;
/** The fraction of the memory that the heap may use on Bun. V8 chooses the same by default. */
const BUN_HEAP_SHARE = 0.25;

/** The heap of this thread. */
export const processHeap: JsHeap = {
  maxBytes: findOldGenerationLimit(
    [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' '),
    readHeapLimit(),
    readMemoryLimit(),
    resourceLimits.maxOldGenerationSizeMb,
  ),

  readUsedBytes: () =>
    getHeapSpaceStatistics()
      .filter(({ space_name: name }) => !name.startsWith('new_'))
      .reduce((sum, space) => sum + space.space_used_size, 0),

  onCollected(listener) {
    const observer = new PerformanceObserver((list) => {
      const entries = list.getEntries() as { detail?: { kind: number } }[];
      if (entries.some(({ detail }) => detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) listener();
    });
    observer.observe({ entryTypes: ['gc'] });
    return () => observer.disconnect();
  },

  async collect() {
    try {
      // `measureMemory` is the only API that starts an incremental collection. A synchronous `gc()` would
      // block a leader for seconds. A rejection is ignored, because the heap is measured again after V8's next
      // automatic collection.
      await measureMemory({ execution: 'eager' }).catch(() => undefined);
    } catch {
      // Deno throws, because it does not implement `measureMemory`. It reports no automatic collections either.
      setFlagsFromString('--expose-gc');
      runInNewContext('gc()');
    }
  },
};

function readHeapLimit(): number {
  if (!('bun' in process.versions)) return getHeapStatistics().heap_size_limit;
  // Bun has no heap limit, and reports a number that grows with its memory use.
  return BUN_HEAP_SHARE * readMemoryLimit();
}

/** Returns the memory of the machine or the container, in bytes. */
function readMemoryLimit(): number {
  // `constrainedMemory` returns 0 if the process has no limit.
  const processLimit = process.constrainedMemory() || Infinity;
  return Math.min(totalmem(), processLimit);
}

/**
 * Returns the size limit of the old generation, in bytes. It has to be derived, because V8 reports only the
 * combined limit of both generations (176 MB for `--max-old-space-size=128`).
 * @param flags the Node.js command-line flags; if a flag is repeated, the last occurrence wins
 * @param memoryBytes the memory to which `--max-old-space-size-percentage` refers
 * @param workerMib the limit of a worker thread; `--max-old-space-size` overrides it
 */
export function findOldGenerationLimit(
  flags: string,
  heapBytes: number,
  memoryBytes: number,
  workerMib = 0,
): number {
  const readFlag = (name: string): number => {
    // The name of a flag may have dashes or underscores, and a flag of Node.js may have a space for its `=`.
    const pattern = new RegExp(`--${name.replaceAll('-', '[-_]')}[= ]"?([\\d.]+)`, 'g');
    const lastMatch = [...flags.matchAll(pattern)].at(-1);
    return Number(lastMatch?.[1] ?? 0);
  };
  const memoryMib = Math.floor(memoryBytes / MIB);
  const percentageMib = Math.floor((memoryMib * readFlag('max-old-space-size-percentage')) / 100);
  // The percentage overrides the size, whatever their order.
  const configured = (percentageMib || readFlag('max-old-space-size') || workerMib) * MIB;
  if (configured > 0 && configured < heapBytes) return configured;
  const youngBytes = YOUNG_SEMI_SPACES * readFlag('max-semi-space-size') * MIB;
  return Math.floor(Math.min(heapBytes - youngBytes, DEFAULT_OLD_SHARE * heapBytes));
}

/** The heap for the parsed sets of leader buckets. Reads have this much, and so have the writes of a leader. */
export const MAX_PARSED_SET_BYTES = Math.floor(processHeap.maxBytes / 32);
