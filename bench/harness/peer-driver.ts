import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setImmediate as turn, setTimeout as wait } from 'node:timers/promises';
import { buildKey, now, buildValue, type BenchValue } from './test-data.ts';
import { canReconnect, type BenchPeer, type BenchPeerSettings } from '../systems/bench-peer.ts';
import { importSystem } from '../systems/import-system.ts';
import { createKeyChooser, scatter, type KeyDistribution } from './key-chooser.ts';
import { getWireBytes } from './wire-bytes.ts';
import { readOwnCpuMs } from './cpu-time.ts';
import { createBucket, type NewBucket } from './create-bucket.ts';
import type { Database } from '../../src/index.ts';

/** A range of keys: the indexes `from` to `from + count - 1`, with a one-letter prefix. */
export interface KeyLoad {
  readonly prefix: string;
  readonly from: number;
  readonly count: number;
}

export interface WriteLoad extends KeyLoad {
  readonly inFlight: number;
  /** The writer starts no write after this time, so a slow system writes fewer than `count` keys. */
  readonly maxMs?: number;
  readonly ttlMs?: number;
  /** Writes version 2 of each value, in a scattered order. */
  readonly isOverwrite?: boolean;
}

/** A mix of reads and updates of existing keys. */
export interface MixedLoad extends KeyLoad {
  readonly inFlight: number;
  readonly durationMs: number;
  /** The fraction of the operations that are reads. */
  readonly readShare: number;
  readonly distribution: KeyDistribution;
}

/** The time from a write until a watcher had the value, and until it was notified of the change. */
export interface ChangeArrival {
  readonly valueMs: number;
  readonly notifiedMs: number;
}

export interface TimeSpan {
  readonly begin: number;
  readonly end: number;
}

export interface ResourceUsage {
  readonly cpuMs: number;
  readonly wireBytes: number;
}

/** The number of keys per `load` call. */
const BATCH = 1000;
// The polling interval. A shorter interval would penalize Rumeur, because its status call costs more than
// reading the baseline peer's counter.
const POLL_MS = 5;
const SAMPLES = 200;
/** How many operations a caller makes before it lets the event loop run. Embedded reads never do that. */
export const OPERATIONS_PER_TURN = 256;
const VISIBLE_KEYS = 1000;
/** One garbage collection does not return all free memory to the system. */
const COLLECTIONS = 4;
const NANOSECONDS_PER_MS = 1e6;
const DELAY_PERCENTILE = 99;

/**
 * The commands that the runner can send to the peer in this process.
 * All times come from `now()`.
 */
export class PeerDriver {
  readonly #notify: (arrival: ChangeArrival) => void;
  #opened: BenchPeer | undefined;
  readonly #loopDelay = monitorEventLoopDelay({ resolution: 1 });

  constructor(notify: (arrival: ChangeArrival) => void) {
    this.#notify = notify;
  }

  get #peer(): BenchPeer {
    if (!this.#opened) throw new Error('no peer is open yet');
    return this.#opened;
  }

  get #database(): Database {
    const { database } = this.#peer;
    if (!database) throw new Error('only Rumeur has this command');
    return database;
  }

  /** Creates a bucket, and proves with a write that it works. */
  async createBucket(bucket: NewBucket): Promise<void> {
    await createBucket(this.#database, bucket);
    await this.#database.set(buildKey('w', 0), buildValue(0), { bucket: bucket.name });
  }

  /** Reads a feed from the start until it is up to date. Returns the time in milliseconds. */
  async readFeed({ prefix, count }: KeyLoad): Promise<number> {
    const begin = now();
    let changes = 0;
    for await (const item of this.#database.changes({ prefix, since: 'start' })) {
      if (item.upToDate) break;
      changes++;
    }
    if (changes !== count) throw new Error(`the feed has ${changes} changes instead of ${count}`);
    return now() - begin;
  }

  async startLoopDelay(): Promise<void> {
    this.#loopDelay.enable();
    // The monitor records the time between two of its ticks, so it needs one before the work and one after.
    await wait(POLL_MS);
  }

  /** Returns the event loop delay since `startLoopDelay`. */
  async stopLoopDelay(): Promise<{ p99Ms: number; maxMs: number }> {
    await wait(POLL_MS);
    this.#loopDelay.disable();
    return {
      p99Ms: this.#loopDelay.percentile(DELAY_PERCENTILE) / NANOSECONDS_PER_MS,
      maxMs: this.#loopDelay.max / NANOSECONDS_PER_MS,
    };
  }

  /** Loads the modules of a system, so that a later `open` does not include that time. */
  async prepare(settings: BenchPeerSettings): Promise<void> {
    await importSystem(settings);
  }

  async open(settings: BenchPeerSettings): Promise<{ url: string; begin: number }> {
    const open = await importSystem(settings);
    const begin = now();
    const peer = await open();
    this.#opened = peer;
    return { url: peer.url, begin };
  }

  /** Resolves when the peer has the given number of links. */
  async waitForLinks({ links, withinMs }: { links: number; withinMs: number }): Promise<void> {
    await waitForCount('links', () => this.#peer.links(), links, withinMs);
  }

  /** Calls `set` once per key, with up to `inFlight` unacknowledged writes. */
  async write(load: WriteLoad): Promise<TimeSpan & { written: number }> {
    const { prefix, from, count, inFlight, maxMs, ttlMs, isOverwrite = false } = load;
    const peer = this.#peer;
    const version = isOverwrite ? 2 : 1;
    let written = 0;
    let isTimeUp = false;
    const stop = (): void => {
      isTimeUp = true;
    };
    const timer = maxMs === undefined ? undefined : setTimeout(stop, maxMs);
    const worker = async (): Promise<void> => {
      while (written < count && !isTimeUp) {
        const position = written++;
        const offset = isOverwrite ? scatter(position, count) : position;
        const index = from + offset;
        const value = buildValue(index, 0, version);
        const acknowledged = peer.set(buildKey(prefix, index), value, ttlMs);
        if (acknowledged) {
          await acknowledged;
        } else if (position % inFlight === 0) {
          // Even with synchronous acknowledgements, yield regularly so that the peer can do its socket I/O.
          await turn();
        }
      }
    };
    const begin = now();
    await Promise.all(Array.from({ length: inFlight }, worker));
    clearTimeout(timer);
    return { begin, end: now(), written };
  }

  /** Reads and updates keys for a fixed time, and checks every read. Returns the operations per second. */
  async mix(load: MixedLoad): Promise<number> {
    const { prefix, from, count, inFlight, durationMs, readShare, distribution } = load;
    const peer = this.#peer;
    const choose = createKeyChooser(distribution, count);
    let operations = 0;
    const begin = performance.now();
    const worker = async (): Promise<void> => {
      for (let workerOperations = 1; performance.now() - begin < durationMs; workerOperations++) {
        const index = from + choose();
        const key = buildKey(prefix, index);
        operations++;
        if (Math.random() >= readShare) {
          await peer.set(key, buildValue(index, 0, operations));
        } else {
          const value = (await peer.get(key)) as BenchValue | undefined;
          if (value?.id !== index) throw new Error(`${key} has an unexpected value`);
        }
        if (workerOperations % OPERATIONS_PER_TURN === 0) await turn();
      }
    };
    await Promise.all(Array.from({ length: inFlight }, worker));
    return (1000 * operations) / (performance.now() - begin);
  }

  /** Makes one visible write at a time, at most one in each interval. Returns the number of writes. */
  async writeVisible({
    durationMs,
    intervalMs,
  }: {
    durationMs: number;
    intervalMs: number;
  }): Promise<number> {
    const begin = performance.now();
    let writes = 0;
    while (performance.now() - begin < durationMs) {
      const index = writes % VISIBLE_KEYS;
      await this.#database.set(buildKey('v', index), buildValue(index), { acks: 'visible' });
      writes++;
      const pauseMs = begin + writes * intervalMs - performance.now();
      if (pauseMs > 0) await wait(Math.ceil(pauseMs));
    }
    return writes;
  }

  /** Writes keys in batches. With `overwriteStep`, it writes version 2 of every n-th key instead. */
  async load({ prefix, from, count, overwriteStep }: KeyLoad & { overwriteStep?: number }): Promise<void> {
    const step = overwriteStep ?? 1;
    const version = overwriteStep === undefined ? 1 : 2;
    for (let at = from; at < from + count; at += BATCH * step) {
      const remainingKeys = Math.ceil((from + count - at) / step);
      const length = Math.min(BATCH, remainingKeys);
      const rows = Array.from({ length }, (_, i) => {
        const index = at + i * step;
        return [buildKey(prefix, index), buildValue(index, 0, version)] as const;
      });
      await this.#peer.load(rows);
      await turn();
    }
  }

  /**
   * Waits until the first peer in this process has the given number of keys. Returns the time at which the
   * peer reached that number.
   */
  async waitForKeys({ keys, withinMs }: { keys: number; withinMs: number }): Promise<number> {
    return waitForCount('keys', () => this.#peer.keys(), keys, withinMs);
  }

  /** Reads a sample of the keys, and throws if a value differs from the written value. */
  async verify({ prefix, from, count, overwriteStep }: KeyLoad & { overwriteStep?: number }): Promise<void> {
    // An odd step samples both overwritten and original keys.
    let step = Math.floor(count / SAMPLES);
    if (step % 2 === 0) step++;
    for (let index = from; index < from + count; index += step) {
      const isOverwritten = overwriteStep !== undefined && (index - from) % overwriteStep === 0;
      const version = isOverwritten ? 2 : 1;
      const value = JSON.stringify(await this.#peer.get(buildKey(prefix, index)));
      if (value !== JSON.stringify(buildValue(index, 0, version))) {
        throw new Error(`${buildKey(prefix, index)} holds ${value}, which is not the last value written`);
      }
    }
  }

  /**
   * Starts watching the keys with this prefix, and reports the replication delay of each value from `setOne`
   * to the benchmark runner.
   */
  async watch({ prefix }: { prefix: string }): Promise<void> {
    await this.#peer.watch(prefix, ({ at }, notifiedAt) => {
      const end = now();
      // Only `setOne` puts the time of the write in a value. All other writes leave it at 0.
      if (at > 0) this.#notify({ valueMs: end - at, notifiedMs: (notifiedAt ?? end) - at });
    });
  }

  /** Writes one key, and returns the acknowledgement latency in milliseconds. */
  async setOne({ prefix, index }: { prefix: string; index: number }): Promise<number> {
    const at = now();
    await this.#peer.set(buildKey(prefix, index), buildValue(index, at));
    return now() - at;
  }

  disconnect(): Promise<void> {
    const peer = this.#peer;
    if (canReconnect(peer)) peer.disconnect();
    return Promise.resolve();
  }

  reconnect(): Promise<{ begin: number; bytesBefore: number }> {
    const peer = this.#peer;
    const before = { begin: now(), bytesBefore: getWireBytes() };
    if (canReconnect(peer)) peer.reconnect();
    return Promise.resolve(before);
  }

  /**
   * Returns this process's CPU time and network traffic in bytes so far. The CPU time is the total for all
   * threads and includes kernel time.
   */
  usage(): Promise<ResourceUsage> {
    return Promise.resolve({ cpuMs: readOwnCpuMs(), wireBytes: getWireBytes() });
  }

  /** Resident bytes of the process that holds the data, after garbage collection. */
  async memory(): Promise<number> {
    for (let i = 0; i < COLLECTIONS; i++) {
      globalThis.gc?.();
      await wait(100);
    }
    return (await this.#peer.residentBytes?.()) ?? process.memoryUsage().rss;
  }

  async close(): Promise<void> {
    await this.#opened?.close();
  }
}

async function waitForCount(
  what: string,
  count: () => number | Promise<number>,
  goal: number,
  withinMs: number,
): Promise<number> {
  const until = now() + withinMs;
  for (;;) {
    const current = await count();
    const at = now();
    if (current >= goal) return at;
    if (at > until) throw new Error(`timed out after ${withinMs} ms with ${current} of ${goal} ${what}`);
    await wait(POLL_MS);
  }
}
