import { setImmediate as nextTurn } from 'node:timers/promises';
import { processHeap } from '../../../src/runtime/js-heap.ts';
import { Clock } from './clock.ts';
import { Network } from './network.ts';
import { Patches } from './patches.ts';
import './preload.ts';
import { disownProcess, Processes } from './processes.ts';
import { Randomness } from './randomness.ts';
import { orderThreadPool } from './thread-pool.ts';
import { replaceTimers } from './timers.ts';

const MINUTE_MS = 60_000;
/** Long enough for closed sockets and files to report it. */
const SETTLE_MS = 10;
const USED_HEAP_BYTES = 2 ** 25;

/**
 * Puts everything in this thread on a virtual clock and network, until it is disposed. Run code in it with
 * `ROOT.runInAsyncScope`. Most tests call `useVirtualTime` instead.
 */
export class World {
  readonly clock = new Clock();
  readonly randomness: Randomness;
  readonly #patches = new Patches();
  readonly #network: Network;
  readonly #processes: Processes;

  /** @param date the first result of `Date.now()`. By default it is near the real one, which OpenSSL reads. */
  constructor(seed: number, date = Math.ceil(Date.now() / MINUTE_MS) * MINUTE_MS) {
    const patches = this.#patches;
    if (Clock.isInUse) throw new Error('virtual time is already in use');
    const hasShims = nextTurn === process.getBuiltinModule('timers/promises').setImmediate;
    if (!hasShims) throw new Error("in Jest's sandbox, preload.ts must be one of the setupFiles");
    patches.define(Clock, 'isInUse', true);
    disownProcess(patches);
    replaceTimers(patches, this.clock, date);
    orderThreadPool(patches, this.clock);
    this.#network = new Network(patches, this.clock);
    this.#processes = new Processes(patches, this.clock);
    this.randomness = new Randomness(patches);
    this.randomness.reseed(String(seed));
    patches.replace(process.memoryUsage, 'rss', () => () => 2 * USED_HEAP_BYTES);
    patches.replace(processHeap, 'readUsedBytes', () => () => USED_HEAP_BYTES);
    patches.replace(processHeap, 'onCollected', () => () => (): void => undefined);
    patches.replace(processHeap, 'collect', () => () => Promise.resolve());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#processes.killAll();
    this.#network.closeAll();
    await new Promise<void>((resolve) => this.clock.schedule(SETTLE_MS, resolve));
    this.#network.closeAll();
    this.clock.stop();
    this.#patches.dispose();
  }
}
