import type { SimPeer } from '../sim-peer.ts';
import type { SimPeerOptions } from '../sim-peer-options.ts';
import { World } from '../world.ts';
import { addGraph, addMesh, buildLossRates, buildMeasuredSettings, drawDistinct } from './cluster-setup.ts';
import type { ExperimentOptions, ExperimentProgress, ExperimentResult } from './options.ts';
import type { MeasurementWindow } from './measurement-window.ts';
import { DeliveryTracker } from './delivery-tracker.ts';
import { type Traffic, startTrafficMeter } from './traffic.ts';

/** Time allowed for the cluster to form before the first write, in milliseconds. */
const FORM_MS = 10_000;
/** The writes are spread over this period, in milliseconds. */
const WRITE_MS = 10_000;
/**
 * The number of distinct keys that the writes cycle through. It is limited because every simulated peer
 * stores every key.
 */
const KEYS = 1000;
/** A crashed peer restarts after this many milliseconds. */
const DOWN_MS = 5_000;
/** The experiment stops waiting for convergence this many milliseconds after the last fault. */
const TIMEOUT_MS = 600_000;
/** The number of points in the chart that shows how writes spread over time. */
const POINTS = 12;
/** The chart starts when a twentieth of the deliveries has happened. */
const CHART_QUANTILES = 20;
/** The smallest ratio between the times of two adjacent points. */
const MIN_POINT_RATIO = 1.2;
const PARTITION_AFTER_MS = WRITE_MS / 4;

/**
 * The approximate progress (0 to 1) at two milestones: when the cluster has formed, and after the last write
 * or fault.
 */
const PROGRESS_FORMED = 0.1;
const PROGRESS_WRITTEN = 0.9;

interface StagePlan {
  readonly stage: ExperimentProgress['stage'];
  readonly untilMs: number;
  /** Returns the progress of the whole run, from 0 to 1. */
  readonly getShare: () => number;
  /** Ends the stage early. */
  readonly isDone?: () => boolean;
}

/**
 * Forms a cluster and writes to it while injecting message loss, crashes and a partition. Then waits for
 * convergence.
 */
export function runExperiment(
  options: ExperimentOptions,
  progress: (now: ExperimentProgress) => void = () => undefined,
): ExperimentResult {
  const { peers, delayMs } = options;
  const world = new World(options.seed, {
    network: {
      lost: buildLossRates(options.loss / 100),
      ...(delayMs !== null && { delayMs: [delayMs, delayMs] }),
    },
  });
  const trace = new DeliveryTracker(world);
  world.observer = trace.observer;
  const runStage = ({ stage, untilMs, getShare, isDone }: StagePlan): boolean => {
    const check = throttleCheck(world, () => {
      progress({ stage, share: getShare(), virtualMs: world.now });
      return isDone?.() ?? false;
    });
    return world.run(untilMs, check);
  };
  const victims = drawDistinct(world.random, peers, Math.round((peers * options.crash) / 100));
  addPeers(world, options, new Set(victims));
  runStage({ stage: 'forming', untilMs: FORM_MS, getShare: () => (PROGRESS_FORMED * world.now) / FORM_MS });
  const links = world.network.size;
  const bytesBefore = world.peers.map(({ bytesSent }) => bytesSent);
  const sent = startTrafficMeter(world);
  const window = trace.begin();
  const lastAt = injectFaults(world, options, victims);
  const elapsedShare = (): number => (world.now - FORM_MS) / (lastAt - FORM_MS);
  runStage({
    stage: 'writing',
    untilMs: lastAt,
    getShare: () => PROGRESS_FORMED + (PROGRESS_WRITTEN - PROGRESS_FORMED) * elapsedShare(),
  });
  const expectedDeliveries = Math.max(1, window.writes * (peers - 1));
  const arrived = (): number => Math.min(1, window.needed / expectedDeliveries);
  const converged = runStage({
    stage: 'settling',
    untilMs: lastAt + TIMEOUT_MS,
    getShare: () => PROGRESS_WRITTEN + (1 - PROGRESS_WRITTEN) * arrived(),
    isDone: () => world.isConverged,
  });
  return {
    options,
    links,
    convergenceMs: converged ? Math.round(world.now - lastAt) : null,
    ...measure(world, window, sent()),
    bytesPerPeer: summarize(world.peers.map(({ bytesSent }, i) => bytesSent - (bytesBefore[i] ?? 0))),
  };
}

/**
 * Adds the peers. Only the peers that will crash and restart get a simulated disk. A peer with a disk
 * announces version vectors of its flushed writes, and all other peers store those vectors. If every peer had
 * a disk, the vectors would take memory proportional to peers² × writer ids.
 */
function addPeers(world: World, { peers, degree }: ExperimentOptions, victims: ReadonlySet<number>): void {
  const settings = buildMeasuredSettings(world, { kind: 'tree' });
  const getPeerOptions = (index: number): Partial<SimPeerOptions> => ({
    durable: victims.has(index),
    light: true,
    settings,
  });
  if (degree === 'mesh') addMesh(world, peers, getPeerOptions);
  else addGraph(world, { peers, degree }, getPeerOptions);
}

/** Schedules the writes and the faults. Returns the time of the last one. */
function injectFaults(world: World, options: ExperimentOptions, victims: readonly number[]): number {
  const { random, peers } = world;
  const { writes, partitionMs } = options;
  const begin = world.now;
  let last = begin;
  const plan = (afterMs: number, run: () => void): void => {
    last = Math.max(last, begin + afterMs);
    world.at(begin + afterMs, run);
  };
  for (const index of victims) {
    const peer = peers[index] as SimPeer;
    const afterMs = random.float() * WRITE_MS;
    plan(afterMs, () => peer.crash());
    plan(afterMs + DOWN_MS, () => peer.start());
  }
  if (partitionMs > 0) {
    plan(PARTITION_AFTER_MS, () => split(world));
    plan(PARTITION_AFTER_MS + partitionMs, () => world.network.heal());
  }
  const writers = drawDistinct(random, peers.length, options.writers).map((index) => peers[index] as SimPeer);
  for (let i = 0; i < writes; i++) {
    plan((WRITE_MS * i) / writes, () => {
      const running = writers.filter((writer) => writer.running);
      random.pick(running)?.set(`key-${i % KEYS}`, `value-${i}`);
    });
  }
  return last;
}

/** Partitions the cluster into two random halves and drops the links between them. */
function split(world: World): void {
  const half = drawDistinct(world.random, world.peers.length, Math.floor(world.peers.length / 2));
  world.network.split(new Set(half.map((index) => world.peers[index] as SimPeer)));
}

/** Wraps an expensive condition so that it is evaluated at most once per 10 ms of virtual time. */
function throttleCheck(world: World, holds: () => boolean): () => boolean {
  let nextCheckAt = 0;
  return () => {
    if (world.now < nextCheckAt) return false;
    nextCheckAt = world.now + 10;
    return holds();
  };
}

function measure(
  world: World,
  window: MeasurementWindow,
  { messages, bytes }: Traffic,
): Omit<ExperimentResult, 'options' | 'links' | 'convergenceMs' | 'bytesPerPeer'> {
  const { needed } = window;
  return {
    writes: window.writes,
    hops: window.hops,
    redundancy: window.redundancy,
    grown: { writes: window.grown.writes, redundancy: window.grownRedundancy },
    duplicates: window.received - needed,
    grafts: messages['graft'] ?? 0,
    prunes: messages['prune'] ?? 0,
    byDeltas: needed === 0 ? 0 : window.newByDelta / needed,
    bytes,
    minBytes: Math.round(window.minBytes),
    messages,
    lastPeer: window.lastPeer,
    spread: buildChart(window.times, window.writes * (world.peers.length - 1)),
    virtualMs: Math.round(world.now),
  };
}

function summarize(values: readonly number[]): { mean: number; max: number } {
  if (values.length === 0) return { mean: 0, max: 0 };
  return {
    mean: values.reduce((sum, value) => sum + value, 0) / values.length,
    max: values.reduce((max, value) => Math.max(max, value), 0),
  };
}

/**
 * Samples the fraction of writes delivered over time. The sample times are spaced logarithmically, because
 * delivery times have a long tail.
 */
function buildChart(sorted: Float32Array, expectedDeliveries: number): { afterMs: number; share: number }[] {
  const last = sorted.at(-1);
  if (last === undefined || last === 0) return [];
  const firstIndex = Math.floor(sorted.length / CHART_QUANTILES);
  const first = Math.max(1, sorted[firstIndex] ?? 1);
  // With this ratio between adjacent points, `POINTS` points lead exactly from `first` to `last`.
  const evenRatio = (last / first) ** (1 / (POINTS - 1));
  const ratio = Math.max(MIN_POINT_RATIO, evenRatio);
  const points: { afterMs: number; share: number }[] = [];
  let arrived = 0;
  let sampleMs = first;
  while (points.length < POINTS && arrived < sorted.length) {
    if (points.length === POINTS - 1) sampleMs = last;
    const afterMs = Math.ceil(sampleMs);
    while (arrived < sorted.length && (sorted[arrived] as number) <= afterMs) arrived++;
    points.push({ afterMs, share: arrived / expectedDeliveries });
    sampleMs *= ratio;
  }
  return points;
}
