import type { PeerMessage } from '../../src/protocol/messages.ts';
import type { SimPeer } from '../sim-peer.ts';
import type { SimPeerOptions } from '../sim-peer-options.ts';
import { World } from '../world.ts';
import {
  addGraph,
  addMesh,
  buildDurablePeer,
  buildMeasuredSettings,
  drawDistinct,
  type BroadcastMode,
} from './cluster-setup.ts';
import type { MeasurementWindow } from './measurement-window.ts';
import { DeliveryTracker } from './delivery-tracker.ts';
import { type Traffic, startTrafficMeter } from './traffic.ts';

export interface SteadyOptions {
  readonly seed: number;
  readonly strategy: BroadcastMode;
  readonly peers: number;
  /** Mean number of links per peer in a random graph, or `mesh` for a full mesh. */
  readonly degree: number | 'mesh';
  /**
   * Whether the peers have disks, and therefore send member announcements. Every peer stores the vectors of
   * all members, so this is too costly for thousands of peers. Default: false.
   */
  readonly durable?: boolean;
  /** Number of peers that write. */
  readonly writers: number;
  /**
   * `warmUp` is the number of rounds that build the broadcast trees. `writes` is the number of measured
   * rounds that follow.
   */
  readonly warmUp: number;
  readonly writes: number;
  /** Number of keys that a writer writes at once in each round. Default 1. */
  readonly burst?: number;
  /** Loss rate (0 to 1) by message type. */
  readonly lost?: Partial<Record<PeerMessage['type'], number>>;
  /**
   * The anti-entropy interval in milliseconds. Jitter shortens it by up to half. Defaults to the production
   * value.
   */
  readonly antiEntropyMs?: number;
  /** Receives the progress, from 0 to 1. */
  readonly progress?: (share: number) => void;
}

/** The result of the warm-up phase or of the steady phase. */
interface PhaseResult {
  readonly window: MeasurementWindow;
  readonly traffic: Traffic;
  /** The fraction (0 to 1) of the expected deliveries that had happened when the phase ended. */
  readonly reached: number;
}

export interface SteadyResult {
  readonly warmUp: PhaseResult;
  readonly steady: PhaseResult;
  /** Milliseconds from the last write until convergence; `null` if longer than ten minutes. */
  readonly convergenceMs: number | null;
}

/** Time allowed for the cluster to form before the first write, in milliseconds. */
const FORM_MS = 5_000;
/** The interval between two writes by the same writer, in milliseconds. */
const EVERY_MS = 1_000;
/** How long to pause after each phase so that the phase's writes can arrive, in milliseconds. */
const PAUSE_MS = 3_000;
/** The experiment stops waiting for convergence this many milliseconds after the last write. */
const TIMEOUT_MS = 600_000;
const STEP_MS = 100;

/** Measures the traffic and hop counts of repeated writes in a cluster without crashes or partitions. */
export function runSteady(options: SteadyOptions): SteadyResult {
  const { seed, strategy, peers, degree, lost = {}, progress = () => undefined } = options;
  const world = new World(seed, { network: { lost } });
  const trace = new DeliveryTracker(world);
  world.observer = trace.observer;
  const { antiEntropyMs, durable = false } = options;
  const settings = {
    ...buildMeasuredSettings(world, strategy),
    ...(antiEntropyMs !== undefined && { antiEntropyMs: [antiEntropyMs, antiEntropyMs] as const }),
  };
  const getPeerOptions = (): Partial<SimPeerOptions> =>
    durable ? buildDurablePeer(settings) : { durable: false, light: true, settings };
  if (degree === 'mesh') addMesh(world, peers, getPeerOptions);
  else addGraph(world, { peers, degree }, getPeerOptions);
  const writers = drawDistinct(world.random, peers, options.writers).map(
    (index) => world.peers[index] as SimPeer,
  );
  const rounds = options.warmUp + options.writes;
  const endAt = FORM_MS + rounds * EVERY_MS + 2 * PAUSE_MS;
  const runUntil = (at: number): void => {
    while (world.now < at) {
      world.run(Math.min(at, world.now + STEP_MS));
      progress(Math.min(1, world.now / endAt));
    }
  };
  runUntil(FORM_MS);
  const runPhase = (count: number): PhaseResult => {
    const window = trace.begin();
    const sent = startTrafficMeter(world);
    writeAll(world, writers, count, options.burst ?? 1);
    runUntil(world.now + count * EVERY_MS + PAUSE_MS);
    return { window, traffic: sent(), reached: window.share };
  };
  const warmUp = runPhase(options.warmUp);
  const steady = runPhase(options.writes);
  const lastAt = world.now - PAUSE_MS;
  const converged = world.isConverged || converge(world);
  return { warmUp, steady, convergenceMs: converged ? Math.round(world.now - lastAt) : null };
}

/**
 * Schedules `count` writes per writer, one in each write interval, at a random time within that interval.
 * Every write uses a new key. Reusing keys would distort the delivery counts, because a write that has been
 * overwritten does not have to reach every peer.
 */
function writeAll(world: World, writers: readonly SimPeer[], count: number, burst: number): void {
  for (let i = 0; i < count; i++) {
    for (const writer of writers) {
      const afterMs = EVERY_MS * (i + world.random.float());
      world.after(afterMs, () => {
        const key = `key-${writer.index}-${Math.floor(world.now)}`;
        const keys = Array.from({ length: burst }, (_, n) => (n === 0 ? key : `${key}-${n}`));
        writer.setAll(keys, `value-${i}`);
      });
    }
  }
}

function converge(world: World): boolean {
  const until = world.now + TIMEOUT_MS;
  while (world.now < until) {
    world.run(world.now + STEP_MS);
    if (world.isConverged) return true;
  }
  return false;
}
