import type { SimPeer } from '../sim-peer.ts';
import { World } from '../world.ts';
import {
  addPartialViewPeers,
  buildMeasuredSettings,
  drawDistinct,
  type BroadcastMode,
} from './cluster-setup.ts';
import type { MeasurementWindow } from './measurement-window.ts';
import { DeliveryTracker } from './delivery-tracker.ts';

export interface CrashOptions {
  readonly seed: number;
  readonly strategy: BroadcastMode;
  readonly peers: number;
  /** Largest cluster that forms a full mesh. Defaults to the production value. */
  readonly fullMeshMaxPeers?: number;
  /** Fraction (0 to 1) of the peers that crash at the same instant. */
  readonly crash: number;
  /**
   * If true, whole machines fail, so the neighbours keep their links to those machines open until pings time
   * out. If false, the links close immediately.
   */
  readonly silent: boolean;
  readonly progress?: (share: number) => void;
}

export interface CrashResult {
  readonly survivors: number;
  /**
   * Samples that show how far the crash-time writes had spread. These writes are made at the moment of the
   * crash. In each sample, `afterMs` is the time since the crash, and `share` is the fraction (0 to 1) of the
   * surviving peers that had received the writes.
   */
  readonly reached: readonly { readonly afterMs: number; readonly share: number }[];
  readonly reachedInTheEnd: number;
  /** Milliseconds from the crash until all survivors had every write; `null` if longer than `HEAL_MS`. */
  readonly allMs: number | null;
  /**
   * The delivery rates of the writes made after recovery. `pushed` is the fraction (0 to 1) that arrived in
   * push messages, and `share` is the fraction that arrived by any means.
   */
  readonly healed: { readonly pushed: number; readonly share: number };
}

/** Time allowed after the last peer has joined for all peers to find their neighbours, in milliseconds. */
const FORM_MS = 10_000;
/** The number of writes that each writer makes before the crash, to build its broadcast tree. */
const WARM_UP = 5;
const WRITERS = 10;
/**
 * When to measure how far the writes have spread, in milliseconds after the crash. The first value is the
 * shortest anti-entropy interval, and the second is twice that interval.
 */
const SAMPLE_AT_MS = [1_000, 2_000];
/** Time for links to form again, in milliseconds. It exceeds the failure detector's timeout. */
const HEAL_MS = 30_000;
/** Time allowed for delivering the writes that are made after recovery, in milliseconds. */
const AFTER_MS = 5_000;
const STEP_MS = 50;

/**
 * Crashes many peers at once, makes writes at the same moment, and measures how those writes spread. Each
 * peer in this cluster connects to only a subset of the others (a partial view).
 */
export function runCrash(options: CrashOptions): CrashResult {
  const { seed, strategy, peers, progress = () => undefined } = options;
  const world = new World(seed);
  const trace = new DeliveryTracker(world);
  world.observer = trace.observer;
  const { fullMeshMaxPeers } = options;
  const settings = {
    ...buildMeasuredSettings(world, strategy),
    ...(fullMeshMaxPeers !== undefined && { fullMeshMaxPeers }),
  };
  addPartialViewPeers(world, peers, { durable: false, light: true, settings });
  const formed = world.now + FORM_MS;
  const endAt = formed + WARM_UP * 1000 + HEAL_MS + AFTER_MS;
  const step = (): void => {
    world.run(world.now + STEP_MS);
    progress(Math.min(1, world.now / endAt));
  };
  const runUntil = (time: number): void => {
    while (world.now < time) step();
  };
  runUntil(formed);
  const order = drawDistinct(world.random, peers, peers).map((index) => world.peers[index] as SimPeer);
  const victims = order.slice(0, Math.round(peers * options.crash));
  const survivors = order.slice(victims.length);
  const writers = survivors.slice(0, WRITERS);
  for (let i = 0; i < WARM_UP; i++) {
    write(writers, `warm ${i}`);
    runUntil(world.now + 1000);
  }
  for (const victim of victims) victim.crash({ silent: options.silent });
  const crashed = trace.begin();
  write(writers, 'crash');
  const recovery = measureRecovery(world, crashed, step);
  const healed = trace.begin();
  write(writers, 'healed');
  runUntil(world.now + AFTER_MS);
  const expectedDeliveries = writers.length * (survivors.length - 1);
  const pushed = healed.newByPush / Math.max(1, expectedDeliveries);
  return {
    survivors: survivors.length,
    ...recovery,
    reachedInTheEnd: crashed.share,
    healed: { pushed, share: healed.share },
  };
}

/** Samples how far the writes made at the crash have spread. */
function measureRecovery(
  world: World,
  crashed: MeasurementWindow,
  step: () => void,
): Pick<CrashResult, 'reached' | 'allMs'> {
  const at = world.now;
  const reached: { afterMs: number; share: number }[] = [];
  let allMs: number | null = null;
  while (world.now < at + HEAL_MS) {
    step();
    const nextSampleMs = SAMPLE_AT_MS[reached.length];
    const isSampleDue = nextSampleMs !== undefined && world.now >= at + nextSampleMs;
    if (isSampleDue) reached.push({ afterMs: nextSampleMs, share: crashed.share });
    if (allMs === null && crashed.share === 1) allMs = Math.round(world.now - at);
  }
  return { reached, allMs };
}

function write(writers: readonly SimPeer[], value: string): void {
  for (const writer of writers) writer.set(`${value} ${writer.index}`, value);
}
