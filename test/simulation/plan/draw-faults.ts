import type { Random } from '../../../src/model/base/random.ts';
import { PARTITION_MODES } from '../../../simulator/sim-network.ts';
import type { NetworkFault, PeerFault, PlannedPeer, Setup } from './plan.ts';
import type { WorkloadGenerator } from './workload.ts';

const HOUR_MS = 3_600_000;
const MAX_PEERS = 7;

export type PlannedFault = ({ readonly peer: number } & PeerFault) | NetworkFault;

/**
 * The predicted state of the cluster after the actions generated so far. The actions have not been run yet.
 */
export interface PlanState {
  peers: number;
  readonly down: Set<number>;
  skewed: boolean;
  readonly workload: WorkloadGenerator;
  readonly setup: Setup;
}

type Draw = (random: Random, state: PlanState) => PlannedFault | undefined;

/** Every kind of fault, with its relative weight. */
const FAULTS: Readonly<Record<string, readonly [weight: number, draw: Draw]>> = {
  breakLink: [10, (random) => ({ do: 'breakLink', link: random.integer(0, 20) })],
  halfOpen: [
    5,
    (random) => ({ do: 'halfOpen', link: random.integer(0, 20), side: random.float() < 0.5 ? 0 : 1 }),
  ],
  lag: [
    4,
    (random) => ({ do: 'lag', link: random.integer(0, 20), ms: random.integer(50, 3000), forMs: 2000 }),
  ],
  cut: [5, (random, state) => cutPair(random, state)],
  oneWay: [4, (random, state) => oneWay(random, state)],
  partition: [3, (random, state) => partition(random, state)],
  heal: [6, () => ({ do: 'heal' })],
  crash: [5, onRunning((random, peer) => ({ peer, do: 'crash', ...drawCrashOptions(random) }))],
  leave: [3, onRunning((_, peer) => ({ peer, do: 'leave' }))],
  start: [9, start],
  diskFull: [
    2,
    onRunning((random, peer) => ({ peer, do: 'diskFull', how: random.float() < 0.5 ? 'refuses' : 'fails' })),
  ],
  wipe: [1, onRunning((_, peer) => ({ peer, do: 'wipe' }), { minRunning: 3 })],
  corrupt: [
    2,
    onRunning(
      (random, peer) => ({ peer, do: 'corrupt', position: random.float(), length: random.integer(1, 40) }),
      { minRunning: 1 },
    ),
  ],
  backUp: [3, onRunning((_, peer) => ({ peer, do: 'backUp' }), { minRunning: 1 })],
  restore: [2, onRunning((_, peer) => ({ peer, do: 'restore', unnoticed: false }), { minRunning: 3 })],
  /** The only fault that can give two different writes the same version. */
  restoreUnnoticed: [
    2,
    onRunning((_, peer) => ({ peer, do: 'restore', unnoticed: true }), { minRunning: 3 }),
  ],
  join: [2, join],
  skew: [2, skew],
  resetClocks: [2, resetClocks],
  stop: [
    3,
    onRunning((random, peer) => ({ peer, do: 'stop', forMs: random.pick([500, 4000, 20_000]) ?? 500 }), {
      minRunning: 1,
    }),
  ],
  slow: [
    3,
    onRunning((random, peer) => ({ peer, do: 'slow', everyMs: random.integer(50, 800), forMs: 5000 }), {
      minRunning: 1,
    }),
  ],
  evict: [2, (random, state) => withOther(random, state, 'evict')],
  dialTwice: [3, (random, state) => withOther(random, state, 'dialTwice')],
  addPeer: [2, (random, state) => withOther(random, state, 'addPeer')],
  compare: [2, onRunning((_, peer) => ({ peer, do: 'compare' }), { minRunning: 1 })],
};

/** Faults that change the setup instead of adding actions. */
const TRAITS = ['otherPolicy', 'nonDurable'] as const;

export const FAULT_NAMES = [...Object.keys(FAULTS), ...TRAITS];

/** The probability that a run uses a fault, where it is less than one half. */
const RARE: ReadonlyMap<string, number> = new Map([
  ['restoreUnnoticed', 0.08],
  ['wipe', 0.3],
  ['corrupt', 0.3],
  ['restore', 0.3],
  ['evict', 0.3],
  ['join', 0.4],
  ['otherPolicy', 0.15],
  ['nonDurable', 0.2],
]);

/**
 * Picks a random subset of the faults, so that rare faults combine more often (Groce et al., "Swarm Testing",
 * 2012).
 */
export function drawFaultNames(random: Random): string[] {
  return FAULT_NAMES.filter((name) => random.float() < (RARE.get(name) ?? 0.5));
}

/**
 * Picks one of the given faults at random, by weight. Returns `undefined` if that fault is impossible in the
 * current state.
 */
export function drawFault(
  random: Random,
  names: readonly string[],
  state: PlanState,
): PlannedFault | undefined {
  const faults = names.map((name) => FAULTS[name]).filter((fault) => fault !== undefined);
  const total = faults.reduce((sum, [weight]) => sum + weight, 0);
  let remaining = random.float() * total;
  for (const [weight, draw] of faults) {
    remaining -= weight;
    if (remaining < 0) return draw(random, state);
  }
  return undefined;
}

/** Applies a fault to a random running peer, but only if at least `minRunning` peers are running. */
function onRunning(
  make: (random: Random, peer: number, state: PlanState) => PlannedFault,
  { minRunning = 2 } = {},
): Draw {
  return (random, state) => {
    const up = listIndexes(state).filter((index) => !state.down.has(index));
    const peer = random.pick(up);
    if (peer === undefined || up.length < minRunning) return undefined;
    const fault = make(random, peer, state);
    if (fault.do === 'crash' || fault.do === 'leave' || fault.do === 'diskFull') state.down.add(peer);
    return fault;
  };
}

const listIndexes = ({ peers }: PlanState): number[] => Array.from({ length: peers }, (_, i) => i);

const drawCrashOptions = (random: Random): { kept: number; silent: boolean } => ({
  kept: random.pick([0, 0, 0.5, 1]) ?? 0,
  silent: random.float() < 0.3,
});

function start(random: Random, { down }: PlanState): PlannedFault | undefined {
  const peer = random.pick([...down]);
  if (peer === undefined) return undefined;
  down.delete(peer);
  return { peer, do: 'start' };
}

function drawPair(random: Random, { peers }: PlanState): readonly [number, number] | undefined {
  const a = random.integer(0, peers - 1);
  const b = random.integer(0, peers - 1);
  return a === b ? undefined : [a, b];
}

function cutPair(random: Random, state: PlanState): PlannedFault | undefined {
  const pair = drawPair(random, state);
  const how = random.pick(PARTITION_MODES) ?? 'drop';
  if (!pair) return undefined;
  const [from, to] = pair;
  return { do: 'cut', how, directions: [pair, [to, from]] };
}

function oneWay(random: Random, state: PlanState): PlannedFault | undefined {
  const pair = drawPair(random, state);
  if (!pair) return undefined;
  const how = random.float() < 0.6 ? 'lose' : 'hold';
  return { do: 'cut', how, directions: [pair] };
}

/** Partitions the peers into two groups, or cuts each direction independently at random. */
function partition(random: Random, state: PlanState): PlannedFault {
  const indexes = listIndexes(state);
  const side = indexes.map(() => random.integer(0, 1));
  const isShapeless = random.float() < 0.3;
  const directions: [from: number, to: number][] = [];
  for (const from of indexes) {
    for (const to of indexes) {
      if (from === to) continue;
      const isCut = isShapeless ? random.float() < 0.4 : side[from] !== side[to];
      if (isCut) directions.push([from, to]);
    }
  }
  return { do: 'cut', how: random.pick(PARTITION_MODES) ?? 'drop', directions };
}

/** Adds a peer that is configured with one seed peer. The new peer may write before it has any link. */
function join(random: Random, state: PlanState): PlannedFault | undefined {
  if (state.peers >= MAX_PEERS) return undefined;
  const [first] = state.setup.peers;
  if (!first) return undefined;
  const seed = random.integer(0, state.peers - 1);
  const discovery = first.discovery || random.float() < 0.5;
  const as: PlannedPeer = { ...first, seeds: [seed], discovery, policies: {} };
  state.peers++;
  return { do: 'join', as };
}

/**
 * Skews one clock by up to two hours. Only one clock is wrong at a time, so that the majority can identify
 * it.
 */
function skew(random: Random, state: PlanState): PlannedFault | undefined {
  if (state.skewed || state.peers < 3) return undefined;
  state.skewed = true;
  const limit = random.pick([1_000, 70_000, 2 * HOUR_MS]) ?? 0;
  return { peer: random.integer(0, state.peers - 1), do: 'skew', ms: random.integer(-limit, limit) };
}

function resetClocks(_: Random, state: PlanState): PlannedFault | undefined {
  if (!state.skewed) return undefined;
  state.skewed = false;
  return { do: 'resetClocks' };
}

function withOther(
  random: Random,
  state: PlanState,
  what: 'evict' | 'dialTwice' | 'addPeer',
): PlannedFault | undefined {
  const pair = drawPair(random, state);
  if (!pair) return undefined;
  const [peer, other] = pair;
  return { peer, do: what, other };
}
