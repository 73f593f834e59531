import Table from 'cli-table3';
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../src/model/base/random.js';
import type { Status } from '../../../src/index.js';
import { eventually } from '../../tools/eventually.js';
import { ChaosClient, UnansweredAttempts } from './clients.js';
import { ChaosFaultInjector } from './fault-injector.js';
import { BUCKET_NAMES, type ChaosTestbed, type PeerSlot } from './testbed.js';
import { countWarnings } from './logs.js';
import { ChaosMonitor } from './monitor.js';
import { dumpPeer, serializeDump } from './peer-dump.js';
import { createCheckers } from './checkers/create-checkers.js';

export interface ChaosOptions {
  readonly seed: number;
  /** How long the faults and the client load last, in milliseconds. */
  readonly ms: number;
  readonly clients: number;
  /** The average pause between two operations of a client. */
  readonly pauseMs: number;
  /** When the last peer joins, as a fraction of the run's duration. */
  readonly joinsAfter: number;
  readonly onProgress?: (line: string) => void;
}

const PROGRESS_MS = 10_000;
/** All peers must converge within this time after the last fault ends. */
const CONVERGED_WITHIN_MS = 10_000;
/** All tombstones must be garbage-collected within this time after convergence. */
const GC_WITHIN_MS = 15_000;
const MAX_FAULT_MS = 60_000;
/**
 * The run ends with a period in which the only fault is a partition. This is the length of that period, as a
 * fraction of the run. Clients keep writing on both sides of the partition.
 */
const PARTITIONED_SHARE = 0.15;

/** One chaos run: injects random faults under load, heals the cluster, and checks the result. */
export class Chaos {
  readonly problems: string[] = [];
  readonly observer: ChaosMonitor;
  readonly faults: ChaosFaultInjector;
  readonly #testbed: ChaosTestbed;
  readonly #options: ChaosOptions;
  readonly #random: Random;
  readonly #unanswered = new UnansweredAttempts();
  readonly #checkers = createCheckers();
  readonly #clients: readonly ChaosClient[];
  convergedMs = NaN;
  gcMs = NaN;

  constructor(testbed: ChaosTestbed, options: ChaosOptions) {
    this.#testbed = testbed;
    this.#options = options;
    this.#random = Random.fromNumber(options.seed);
    this.observer = new ChaosMonitor(testbed);
    const longest = Math.min(MAX_FAULT_MS, options.ms / 8);
    this.faults = new ChaosFaultInjector(testbed, this.#fork(), this.#unanswered, longest, this.problems);
    this.#clients = Array.from(
      { length: options.clients },
      (_, i) =>
        new ChaosClient(`c${i}`, testbed, this.#fork(), this.#unanswered, this.#checkers, this.problems),
    );
  }

  #fork(): Random {
    return Random.fromNumber(this.#random.uint32());
  }

  get operations(): number {
    return this.#clients.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  }

  get unanswered(): number {
    return this.#unanswered.count;
  }

  /** Runs the load and the faults for the configured duration. */
  async injectFaults(): Promise<void> {
    const { slots } = this.#testbed;
    const { ms, joinsAfter } = this.#options;
    const late = slots.at(-1) as PeerSlot;
    late.isBusy = true;
    for (const slot of slots) {
      if (slot !== late) await this.#testbed.start(slot);
    }
    this.observer.start();
    const clients = this.#clients.map((client) => client.run(this.#options.pauseMs));
    const faults = this.faults.run();
    await this.#wait(ms * joinsAfter);
    await this.#testbed.start(late);
    late.isBusy = false;
    await this.#wait(ms * (1 - PARTITIONED_SHARE));
    this.faults.stop();
    await faults;
    // End with a partition, so that `heal` has differences to resolve.
    await this.faults.split();
    await this.#wait(Math.max(ms, this.observer.elapsedMs + ms * (PARTITIONED_SHARE / 2)));
    for (const client of this.#clients) client.stop();
    await Promise.all(clients);
    await this.observer.stop();
  }

  async #wait(until: number): Promise<void> {
    const { ms, onProgress } = this.#options;
    for (let left = until - this.observer.elapsedMs; left > 0; left = until - this.observer.elapsedMs) {
      await sleep(Math.min(left, PROGRESS_MS));
      const at = `${Math.round(this.observer.elapsedMs / 1000)} of ${Math.round(ms / 1000)} s`;
      const memory = `${megabytes(this.observer.peak(0, 1))} MB peak`;
      onProgress?.(
        `${at}: ${this.faults.count} faults, ${this.operations} operations, ${memory}, ${this.problems.length} problems`,
      );
    }
  }

  /** Heals all links and waits until the peers have converged. */
  async heal(): Promise<void> {
    const from = performance.now();
    await this.#testbed.healAll();
    await eventually('all peers have converged', () => this.#isConverged(), {
      withinMs: CONVERGED_WITHIN_MS,
      everyMs: 100,
    });
    this.convergedMs = performance.now() - from;
    await this.observer.sample();
  }

  async #isConverged(): Promise<boolean> {
    const states = await this.#statuses();
    const same = new Set(states.map((status) => summarizeState(status))).size === 1;
    if (!same) {
      throw new Error(states.map((status) => `${status.name}: ${summarizeState(status)}`).join('\n'));
    }
    return true;
  }

  #statuses(): Promise<Status[]> {
    return Promise.all(this.#testbed.slots.map((slot) => this.#testbed.status(slot)));
  }

  /** Compares the data of all peers with each other and with the acknowledged writes. */
  async check(): Promise<void> {
    const [first, ...others] = this.#testbed.slots;
    const snapshot = await dumpPeer(first as PeerSlot);
    for (const checker of this.#checkers) this.problems.push(...checker.check(snapshot));
    const texts = new Set(serializeDump(snapshot));
    for (const other of others) {
      const theirs = serializeDump(await dumpPeer(other));
      const different = theirs.filter((text) => !texts.has(text));
      if (different.length > 0 || theirs.length !== texts.size) {
        this.problems.push(`${other.peer.name} has different data: ${different.join(' | ')}`);
      }
    }
  }

  /**
   * Waits until all tombstones are garbage-collected, and checks that their removal did not change the data.
   */
  async waitForGc(): Promise<void> {
    const from = performance.now();
    const before = (await this.#statuses()).map((status) => joinHashes(status));
    await eventually(
      'tombstones are gone',
      async () => {
        const buckets = (await this.#statuses()).flatMap(({ name, buckets }) =>
          Object.entries(buckets).map(([bucket, { tombstones, gcBlockedBy }]) => ({
            name,
            bucket,
            tombstones,
            gcBlockedBy,
          })),
        );
        const left = buckets.filter(({ tombstones }) => tombstones > 0);
        if (left.length > 0) throw new Error(JSON.stringify(left));
        return true;
      },
      { withinMs: GC_WITHIN_MS, everyMs: 100 },
    );
    this.gcMs = performance.now() - from;
    await this.#isConverged();
    const after = (await this.#statuses()).map((status) => joinHashes(status));
    if (before.join() !== after.join()) this.problems.push('tombstone collection changed the data');
    await this.observer.sample();
  }

  get table(): string {
    const table = new Table({ style: { head: [], border: [] } });
    const add = (name: string, value: string | number): void => void table.push([name, String(value)]);
    add('seed', this.#options.seed);
    add('network', this.#testbed.network.kind);
    add('peers', this.#testbed.slots.length);
    for (const [name, count] of [...this.faults.done].sort()) add(`faults: ${name}`, count);
    add('operations acknowledged', this.operations);
    add('operations without a response', this.unanswered);
    for (const [name, count] of this.observer.counters) add(name, count);
    for (const [event, count] of [...countWarnings(this.#testbed)].sort()) add(`warnings: ${event}`, count);
    add('converged after', `${Math.round(this.convergedMs)} ms`);
    add('no tombstones after', `${Math.round(this.gcMs)} ms more`);
    add('peak memory, 20 to 60% of the run', `${megabytes(this.observer.peak(0.2, 0.6))} MB`);
    add('peak memory, end of the run', `${megabytes(this.observer.peak(0.9, 1))} MB`);
    return table.toString();
  }
}

const megabytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

const joinHashes = ({ buckets }: Status): string =>
  BUCKET_NAMES.map((name) => buckets[name]?.hash ?? '').join(' ');

/** Summarizes the parts of a peer's state that must be identical on all peers after convergence. */
const summarizeState = ({ buckets }: Status): string =>
  BUCKET_NAMES.map((name) => {
    const { hash, vector, keys } = buckets[name] ?? { hash: '', vector: {}, keys: 0 };
    const rows = Object.entries(vector).map(([writerId, set]) => `${writerId}:${set}`);
    return `${name} ${keys} ${hash} ${rows.sort().join(';')}`;
  }).join('\n');
