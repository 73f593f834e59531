import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../src/model/base/random.js';
import type { TestPeer } from '../../tools/test-peer.js';
import { readMemory } from './connections.js';
import { type Counts, type Cost, computeCost, countLinks, minus, sumCounts } from './write-cost.js';
import { PeerKiller } from './peer-killer.js';
import { Load, type SentWrite } from './load.js';
import { LogEvents } from './log-events.js';
import { Mesh } from './mesh.js';
import type { ClusterOptions } from './options.js';
import type { RunScript } from './prediction.js';

const FORMED_WITHIN_MS = 120_000;
const EQUAL_WITHIN_MS = 60_000;
/**
 * How long to wait for traffic to settle after the last write. Peers announce their durable writes only every
 * 5 seconds.
 */
const SETTLE_MS = 15_000;
const STALL_MS = 5000;
const SLOW_FOR_MS = 20_000;
/** The slow peer alternates between running and being frozen. These two durations are the fault. */
const SLOW_RUNS_MS = 150;
const SLOW_FROZEN_MS = 850;
/** The sampling interval of the failure reports during a fault. */
const REPORT_SAMPLE_MS = 500;
/** How long to keep observing after a fault. This is longer than it takes to declare a peer down. */
const AFTERMATH_MS = 20_000;
const PROGRESS_MS = 10_000;

/** The number of evenly spaced memory samples during the churn phase. */
const MEMORY_SAMPLES = 6;

/** The memory of the peers that are never killed. */
export interface Memory {
  /**
   * The maximum and the mean memory usage across the peers that are never killed, in bytes. `ownMax` and
   * `ownMean` exclude memory-mapped files.
   */
  readonly ownMax: number;
  readonly ownMean: number;
  readonly residentMean: number;
}

/** The result of a phase with a fault. */
export interface FaultResult {
  readonly events: Record<string, number>;
  /**
   * The distinct failure reports made during the phase. A failure report means that one peer considers
   * another peer suspect or down.
   */
  readonly reports: readonly string[];
}

/** The measured cost of a write, with the script that the simulator replays to predict the same cost. */
export interface CostComparison {
  readonly real: Cost;
  readonly course: RunScript;
}

export interface Results {
  joinedMs?: number;
  formedMs?: number;
  first?: Counts;
  idle?: { readonly bytesPerLinkAndSecond: number; readonly seconds: number };
  calm?: CostComparison;
  stalled?: FaultResult;
  slow?: FaultResult;
  churn?: CostComparison & {
    readonly kills: number;
    readonly equalMs: number;
    readonly formedMs: number;
    readonly slowLinkMs: number | null;
    readonly downAtEnd: readonly string[];
    /** Sampled at the start and then at regular intervals. */
    readonly memory: readonly Memory[];
    readonly events: Record<string, number>;
  };
  acknowledged?: number;
  unanswered?: number;
  refused?: Record<string, number>;
  lost?: readonly string[];
  errors?: readonly string[];
}

/** Runs the phases against peer processes. Each phase adds its measurements to `results`. */
export class ClusterRun {
  readonly results: Results = {};
  readonly mesh: Mesh;
  readonly #options: ClusterOptions;
  readonly #onProgress: (line: string) => void;
  readonly #load: Load;
  readonly #random: Random;
  readonly #from = performance.now();

  private constructor(
    mesh: Mesh,
    random: Random,
    options: ClusterOptions,
    onProgress: (line: string) => void,
  ) {
    this.mesh = mesh;
    this.#random = random;
    this.#options = options;
    this.#onProgress = onProgress;
    this.#load = new Load(Random.fromNumber(random.uint32()));
  }

  static async open(options: ClusterOptions, onProgress: (line: string) => void): Promise<ClusterRun> {
    const random = Random.fromNumber(options.seed);
    const { peers, storage } = options;
    return new ClusterRun(await Mesh.open({ peers, storage, random }), random, options, onProgress);
  }

  #log(line: string): void {
    this.#onProgress(`${Math.round((performance.now() - this.#from) / 1000)} s: ${line}`);
  }

  async run(): Promise<void> {
    await this.#join();
    const phases = {
      idle: () => this.#idle(),
      calm: () => this.#calm(),
      stalled: () => this.#stalled(),
      slow: () => this.#slow(),
      churn: () => this.#churn(),
    };
    for (const phase of this.#options.phases) await phases[phase]();
    await this.#check();
  }

  async #join(): Promise<void> {
    const { peers } = this.mesh;
    const from = performance.now();
    let last = from;
    for (const [i, peer] of peers.entries()) {
      await peer.start();
      if (performance.now() - last < 2000) continue;
      last = performance.now();
      this.#log(`${i + 1} of ${peers.length} peers started`);
    }
    this.results.joinedMs = performance.now() - from;
    this.results.formedMs = await this.mesh.waitForMesh(FORMED_WITHIN_MS);
    this.#log(
      `full mesh of ${peers.length} peers, ${Math.round(this.results.formedMs)} ms after the last peer started`,
    );
    for (const peer of peers) await this.#load.attach(peer);
    // Measure the very first writes, before any broadcast tree has formed.
    const before = await this.#counts();
    for (let round = 0; round < 3; round++) {
      for (const peer of peers) await peer.set(`first-${round}-${peer.name}`, round);
    }
    await this.mesh.waitForConvergence(EQUAL_WITHIN_MS);
    this.results.first = minus(await this.#counts(), before);
  }

  async #counts(): Promise<Counts> {
    return sumCounts((await this.mesh.statuses()).map(({ counters }) => counters));
  }

  async #wait(ms: number, what: string): Promise<void> {
    for (let left = ms; left > 0; left -= PROGRESS_MS) {
      this.#log(`${what}, ${Math.round(left / 1000)} s to go`);
      await sleep(Math.min(left, PROGRESS_MS));
    }
  }

  async #idle(): Promise<void> {
    const { calm, peers } = this.#options;
    await this.#wait(SETTLE_MS, 'waiting for the last writes to settle');
    const before = await this.#counts();
    const from = performance.now();
    await this.#wait(calm * 1000, 'idle');
    const counts = minus(await this.#counts(), before);
    const sent = counts['bytesSent'] ?? 0;
    const seconds = (performance.now() - from) / 1000;
    this.results.idle = { bytesPerLinkAndSecond: sent / countLinks(peers) / seconds, seconds };
  }

  async #calm(): Promise<void> {
    const { calm, peers } = this.#options;
    const ms = calm * 1000;
    const before = await this.#counts();
    const sent = await this.#underLoad(ms, 'calm load');
    const counts = minus(await this.#counts(), before);
    const real = computeCost(counts, peers);
    const busyMs = await this.#busyMs();
    this.results.calm = this.#compare(real, sent, { ms, busyMs, kills: [] });
  }

  async #underLoad(ms: number, what: string): Promise<SentWrite[]> {
    const [sent] = await Promise.all([this.#load.run(this.#options.rate, ms), this.#wait(ms, what)]);
    return sent;
  }

  /**
   * Estimates how long a process takes to handle a received message, in milliseconds. When there are more
   * runnable processes than cores, a round trip consists almost entirely of this handling time, once at each
   * end. The estimate is therefore half of the median round-trip time.
   */
  async #busyMs(): Promise<number> {
    const lists = await Promise.all(this.mesh.running.map((peer) => peer.getPeers()));
    const trips = lists.flat().flatMap(({ rttMs }) => (rttMs === null ? [] : [rttMs]));
    trips.sort((a, b) => a - b);
    const median = trips[Math.floor(trips.length / 2)] ?? 0;
    return median / 2;
  }

  /** Pairs the measured cost with a simulator script that has the same writes and faults. */
  #compare(
    real: Cost,
    sent: readonly SentWrite[],
    course: Pick<RunScript, 'ms' | 'kills' | 'busyMs' | 'slow'>,
  ): CostComparison {
    const { peers, seed } = this.#options;
    const slots = new Map(this.mesh.peers.map(({ name }, slot) => [name, slot]));
    const writes = sent.map(({ at, afterMs }) => ({ slot: slots.get(at) ?? 0, afterMs }));
    return { real, course: { peers, seed, writes, ...course } };
  }

  async #stalled(): Promise<void> {
    const peer = this.#random.pick(this.mesh.peers) as TestPeer;
    this.results.stalled = await this.#observeFault(peer, `${peer.name} stalls for 5 s`, async () => {
      signal(peer, 'SIGSTOP');
      await sleep(STALL_MS);
      signal(peer, 'SIGCONT');
    });
  }

  async #slow(): Promise<void> {
    const peer = this.#random.pick(this.mesh.peers) as TestPeer;
    this.results.slow = await this.#observeFault(peer, `${peer.name} runs 15% of the time`, async () => {
      const until = performance.now() + SLOW_FOR_MS;
      while (performance.now() < until) {
        signal(peer, 'SIGSTOP');
        await sleep(SLOW_FROZEN_MS);
        signal(peer, 'SIGCONT');
        await sleep(SLOW_RUNS_MS);
      }
    });
  }

  /**
   * Injects a fault into one peer. During the fault and shortly afterwards, records all log events. Also
   * records each time that one of the other peers reports a peer as suspect or down.
   */
  async #observeFault(peer: TestPeer, what: string, run: () => Promise<void>): Promise<FaultResult> {
    const events = new LogEvents(this.mesh.peers);
    const others = this.mesh.peers.filter((other) => other !== peer);
    const reports = new Set<string>();
    let isOver = false;
    const watch = async (): Promise<void> => {
      while (!isOver) {
        for (const line of await this.mesh.listReports(['suspect', 'down'], others)) reports.add(line);
        await sleep(REPORT_SAMPLE_MS);
      }
    };
    const watching = watch();
    this.#log(what);
    const fault = run();
    await this.#underLoad(AFTERMATH_MS + STALL_MS, what);
    await fault;
    await this.mesh.waitForConvergence(EQUAL_WITHIN_MS);
    isOver = true;
    await watching;
    return { events: events.counts(), reports: [...reports] };
  }

  async #churn(): Promise<void> {
    const { seconds, peers, killEvery, slowMs } = this.#options;
    const { mesh } = this;
    const ms = seconds * 1000;
    const kills = new PeerKiller(mesh, this.#load, Random.fromNumber(this.#random.uint32()), mesh.slowEnds);
    const lasting = mesh.peers.filter((peer) => !kills.victims.includes(peer));
    const memory = [sampleMemory(lasting)];
    const events = new LogEvents(mesh.peers);
    const before = await this.#counts();
    mesh.slowDown(slowMs);
    const sampler = setInterval(() => memory.push(sampleMemory(lasting)), ms / MEMORY_SAMPLES);
    const load = this.#underLoad(ms, 'load and kill -9');
    await kills.run(killEvery * 1000, ms);
    const sent = await load;
    clearInterval(sampler);
    this.#log(`${kills.done.length} kills; all peers have restarted`);
    const equalMs = await mesh.waitForConvergence(EQUAL_WITHIN_MS);
    const formedMs = equalMs + (await mesh.waitForMesh(FORMED_WITHIN_MS));
    const busyMs = await this.#busyMs();
    const slots = [0, peers - 1] as const;
    const after = sumCounts([...kills.ended, await this.#counts()]);
    this.results.churn = {
      kills: kills.done.length,
      equalMs,
      formedMs,
      slowLinkMs: await readRoundTrip(mesh.slowEnds),
      downAtEnd: await mesh.listReports(['down', 'suspect']),
      memory,
      events: events.counts(),
      ...this.#compare(computeCost(minus(after, before), peers), sent, {
        ms,
        busyMs,
        kills: kills.done,
        slow: { slots, ms: slowMs },
      }),
    };
  }

  async #check(): Promise<void> {
    await this.mesh.waitForConvergence(EQUAL_WITHIN_MS);
    const [first] = this.mesh.peers;
    this.results.lost = first ? await this.#load.findLost(first) : [];
    this.results.acknowledged = this.#load.acknowledged;
    this.results.unanswered = this.#load.unanswered;
    this.results.refused = Object.fromEntries(this.#load.refused);
    this.results.errors = LogEvents.findErrors(this.mesh.peers);
  }

  async close(): Promise<void> {
    this.#load.close();
    await this.mesh.close();
  }
}

function signal({ pid }: TestPeer, name: 'SIGSTOP' | 'SIGCONT'): void {
  if (pid !== undefined) process.kill(pid, name);
}

/** Returns the round-trip time of a link, as measured by one of its ends. */
async function readRoundTrip([near, far]: readonly [TestPeer, TestPeer]): Promise<number | null> {
  const links = await near.getPeers();
  const link = links.find(({ id }) => id === far.id);
  return link?.rttMs ?? null;
}

function sampleMemory(peers: readonly TestPeer[]): Memory {
  const all = peers.flatMap(({ pid }) => (pid === undefined ? [] : [readMemory(pid)]));
  const mean = (values: readonly number[]): number => values.reduce((sum, n) => sum + n, 0) / values.length;
  const own = all.map((memory) => memory.own);
  const resident = all.map((memory) => memory.resident);
  return { ownMax: Math.max(...own), ownMean: mean(own), residentMean: mean(resident) };
}
