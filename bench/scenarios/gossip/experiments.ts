import { runBackground } from '../../../simulator/experiment/background-traffic.js';
import type { BroadcastMode } from '../../../simulator/experiment/cluster-setup.js';
import { buildLossRates } from '../../../simulator/experiment/cluster-setup.js';
import { runCrash } from '../../../simulator/experiment/mass-crash.js';
import { TREE_WARM_UP_WRITES } from '../../../simulator/experiment/measurement-window.js';
import { runSteady, type SteadyOptions } from '../../../simulator/experiment/steady-state.js';
import type { PeerMessage } from '../../../src/protocol/messages.js';
import { sum } from '../../harness/stats.js';
import type { RunMetrics, Metric, ExperimentRow, ExperimentRun, ExperimentTable } from './markdown-table.js';

const BOTH: Readonly<Record<string, BroadcastMode>> = {
  trees: { kind: 'tree' },
  flooding: { kind: 'flood' },
};

const fixed =
  (digits: number) =>
  (value: number): string =>
    value.toFixed(digits);
/** Formats a percentage, rounded down so that an incomplete result never shows as 100%. */
const percent = (share: number): string =>
  share === 1 ? '100%' : `${(Math.floor(share * 1000) / 10).toFixed(1)}%`;
/**
 * Rounds to two significant digits. Any further digits are noise that varies with every edit to the replica
 * code.
 */
const formatApproximate = (count: number): string => String(Number(count.toPrecision(2)));
const micros = (millis: number): string => `${(millis * 1000).toFixed(1)} us`;
const seconds = (millis: number): string => `${(millis / 1000).toFixed(1)} s`;

const meanMetric = (name: string, format: Metric['format']): Metric => ({ name, aggregate: 'mean', format });
const maxMetric = (name: string, format: Metric['format']): Metric => ({ name, aggregate: 'max', format });
const minMetric = (name: string, format: Metric['format']): Metric => ({ name, aggregate: 'min', format });

/**
 * An anti-entropy interval so long that anti-entropy does not run during the writes. Jitter can halve the
 * interval, but even half of it is longer than the write phase.
 */
const NO_ROUND_MS = 60_000;

/** The cluster sizes of the experiments. The notes of the tables describe the other parameters. */
const FULL_SIZES = { smallMesh: 16, largeMesh: 51, graph: 200, speed: 1000, bursts: 20 };
const QUICK_SIZES = { smallMesh: 16, largeMesh: 30, graph: 60, speed: 100, bursts: 2 };
const FLEET_SIZES = { full: [4, 40, 100], quick: [4, 20] };
/** The columns of the background table, with the message types that each one counts. */
const BACKGROUND_COLUMNS: Readonly<Record<string, readonly PeerMessage['type'][]>> = {
  pings: ['ping', 'pong'],
  'have, graft, prune': ['have', 'graft', 'prune'],
  announcements: ['members'],
  'anti-entropy': ['digest', 'same', 'vectors', 'deltaRequest', 'chunk', 'credit'],
};
const MEDIUM_CLUSTER = 300;
const HUGE_CLUSTER = 10_000;
const HUGE_CLUSTER_WRITERS = 5;
/** Mean numbers of links per peer. */
const DEGREES = { sparse: 5, medium: 6, dense: 8 };
const CRASH_SHARES = { half: 0.5, most: 0.8 };
const LOSS_RATE = 0.02;
const PRUNE_THRESHOLDS = [1, 2, 3];
const PEERS_PER_WRITER = { prune: 4, speed: 5 };

const getSizes = (quick: boolean): typeof FULL_SIZES => (quick ? QUICK_SIZES : FULL_SIZES);

/** Flooding builds no trees, so it needs no warm-up. */
const countWarmUpWrites = ({ kind }: BroadcastMode): number => (kind === 'tree' ? TREE_WARM_UP_WRITES : 0);

/** With `quick`, the clusters are smaller, so that all experiments finish within a minute. */
export const buildExperiments = ({ quick }: { quick: boolean }): readonly ExperimentTable[] => [
  redundancy(quick),
  background(quick),
  hops(quick),
  crash(quick),
  loss(quick),
  prune(quick),
  speed(quick),
];

function redundancy(quick: boolean): ExperimentTable {
  const { smallMesh, largeMesh, graph } = getSizes(quick);
  const row = (label: string, peers: number, degree: SteadyOptions['degree']): ExperimentRow => ({
    label,
    goal: '<= 0.1',
    run: (run) => {
      const warmUp = countWarmUpWrites(run.strategy);
      const { steady } = runSteady({
        ...run,
        peers,
        degree,
        durable: true,
        writers: peers,
        warmUp,
        writes: 2,
      });
      const { window, traffic } = steady;
      return {
        redundancy: window.redundancy,
        'push bytes / minimum': traffic.pushBytes / window.minBytes,
        'total bytes / minimum': traffic.bytes / window.minBytes,
      };
    },
  });
  return {
    name: 'redundancy',
    title: 'Redundancy and bytes',
    note: 'Every peer has a disk and writes once per second. Two writes per peer are measured, after five warm-up writes that build the trees. Redundancy is the number of writes received divided by the number needed, minus 1. The minimum is one push of each write to each peer.',
    strategies: BOTH,
    metrics: [
      maxMetric('redundancy', fixed(2)),
      meanMetric('push bytes / minimum', fixed(1)),
      meanMetric('total bytes / minimum', fixed(1)),
    ],
    rows: [
      row(`mesh of ${smallMesh}`, smallMesh, 'mesh'),
      row(`mesh of ${largeMesh}`, largeMesh, 'mesh'),
      row(`${graph} at degree 5`, graph, DEGREES.sparse),
      row(`${graph} at degree 8`, graph, DEGREES.dense),
    ],
  };
}

function background(quick: boolean): ExperimentTable {
  const row = (peers: number, writesPerSecond: number): ExperimentRow => ({
    label: `${peers} peers, ${writesPerSecond === 0 ? 'idle' : `${writesPerSecond} writes/s`}`,
    goal: 'none',
    run: (run) => measureBackground(run, peers, writesPerSecond),
  });
  const sizes = quick ? FLEET_SIZES.quick : FLEET_SIZES.full;
  const counts = [...Object.keys(BACKGROUND_COLUMNS), 'others', 'all but push', 'push'];
  return {
    name: 'background',
    title: 'Background messages',
    note: 'The messages that one peer sends per minute. The peers have disks and default settings, and join through three seeds. Each write is made at a random peer, and none is a delete. Ten minutes are measured, after five minutes of the same load.',
    strategies: { trees: { kind: 'tree' } },
    metrics: [
      ...counts.map((name) => meanMetric(name, fixed(0))),
      meanMetric('bytes without push', formatApproximate),
    ],
    rows: [0, 2].flatMap((writesPerSecond) => sizes.map((peers) => row(peers, writesPerSecond))),
  };
}

function measureBackground(run: ExperimentRun, peers: number, writesPerSecond: number): RunMetrics {
  const { messages, backgroundBytes } = runBackground({ ...run, peers, writesPerSecond });
  const { push = 0, ...background } = messages;
  const columns = Object.entries(BACKGROUND_COLUMNS).map(
    ([name, types]) => [name, sum(types.map((type) => messages[type] ?? 0))] as const,
  );
  const listed: readonly string[] = Object.values(BACKGROUND_COLUMNS).flat();
  const others = Object.entries(background).filter(([type]) => !listed.includes(type));
  return {
    // Only `--json` prints the count of each type.
    ...messages,
    ...Object.fromEntries(columns),
    others: sum(others.map(([, count]) => count)),
    'all but push': sum(Object.values(background)),
    push,
    'bytes without push': backgroundBytes,
  };
}

function hops(quick: boolean): ExperimentTable {
  const row = (peers: number, degree: number, goal: string): ExperimentRow => ({
    label: `${peers} at degree ${degree}`,
    goal,
    once: peers > 1000,
    run: (run) => {
      const writers = peers > 1000 ? HUGE_CLUSTER_WRITERS : 10;
      const warmUp = countWarmUpWrites(run.strategy);
      const { steady } = runSteady({ ...run, peers, degree, writers, warmUp, writes: 4 });
      const { last, max: longest, mean: average } = steady.window.hops;
      return { 'last delivery': last, 'max hops': longest, 'mean hops': average };
    },
  });
  const fullRows = Object.values(DEGREES).map((degree) => row(1000, degree, '<= 12'));
  fullRows.push(row(HUGE_CLUSTER, DEGREES.sparse, '<= 15'));
  const rows = quick ? [row(MEDIUM_CLUSTER, DEGREES.sparse, 'none')] : fullRows;
  return {
    name: 'hops',
    title: 'Hops',
    note: 'Ten peers write once per second (five in the largest cluster). Four writes per writer are measured, after five warm-up writes. "Last delivery" is the number of hops to the farthest peer, averaged over the writes. "Max hops" is the highest count of any write.',
    strategies: BOTH,
    metrics: [
      meanMetric('last delivery', fixed(1)),
      maxMetric('max hops', fixed(0)),
      meanMetric('mean hops', fixed(1)),
    ],
    rows,
  };
}

function crash(quick: boolean): ExperimentTable {
  const peers = quick ? 60 : 1000;
  const row = (peers: number, share: number, goal: string, { silent = false } = {}): ExperimentRow => ({
    label: `${share * 100}% of ${peers}${silent ? ', silent' : ''}`,
    goal,
    once: true,
    run: (run) => measureCrash(run, peers, share, silent),
  });
  const rows = [
    row(peers, CRASH_SHARES.half, '100% after two rounds'),
    row(peers, CRASH_SHARES.most, '99.9% after healing'),
  ];
  if (!quick) rows.push(row(MEDIUM_CLUSTER, CRASH_SHARES.half, '100%', { silent: true }));
  return {
    name: 'crash',
    title: 'Crashes',
    note: 'Peers join one by one, each with one seed, and discover the others. Some then crash at once, while ten survivors write. The survivors write again 30 s later, after the overlay has healed. The minimum anti-entropy interval is 1 s. In a silent crash, connections are not closed. Percentages are the share of survivors that have the writes.',
    strategies: BOTH,
    layout: 'rows',
    metrics: [
      minMetric('after 1 s', percent),
      minMetric('after 2 s', percent),
      minMetric('eventually', percent),
      maxMetric('time to reach all', seconds),
      minMetric('after healing, by push', percent),
      minMetric('after healing, total', percent),
    ],
    rows,
  };
}

function measureCrash(run: ExperimentRun, peers: number, share: number, silent: boolean): RunMetrics {
  const result = runCrash({ ...run, peers, crash: share, silent });
  const [afterOneSecond, afterTwoSeconds] = result.reached;
  return {
    'after 1 s': afterOneSecond?.share ?? null,
    'after 2 s': afterTwoSeconds?.share ?? null,
    eventually: result.reachedInTheEnd,
    'time to reach all': result.allMs,
    'after healing, by push': result.healed.pushed,
    'after healing, total': result.healed.share,
  };
}

function loss(quick: boolean): ExperimentTable {
  const { graph } = getSizes(quick);
  const row = (
    label: string,
    goal: string,
    options: Pick<SteadyOptions, 'peers' | 'degree' | 'lost'>,
  ): ExperimentRow => ({
    label,
    goal,
    run: (run) => {
      const { steady, convergenceMs } = runSteady({
        ...run,
        ...options,
        writers: 16,
        warmUp: 4,
        writes: 8,
        antiEntropyMs: NO_ROUND_MS,
      });
      return {
        'before anti-entropy': steady.reached,
        eventually: convergenceMs === null ? steady.window.share : 1,
        grafts: steady.traffic.messages['graft'] ?? 0,
        redundancy: steady.window.redundancy,
      };
    },
  });
  return {
    name: 'loss',
    title: 'Lost messages',
    note: 'The network drops 2% of the push, have, graft and prune messages, while links stay up. In the last row it drops every have, graft and prune. 16 peers write. Anti-entropy starts only after the last write. Percentages are the share of (write, peer) pairs that were delivered.',
    strategies: BOTH,
    metrics: [
      minMetric('before anti-entropy', percent),
      minMetric('eventually', percent),
      meanMetric('grafts', formatApproximate),
      meanMetric('redundancy', fixed(2)),
    ],
    rows: [
      row(`${graph} at degree 5, 2% lost`, '99.9%, then 100%', {
        peers: graph,
        degree: 5,
        lost: buildLossRates(LOSS_RATE),
      }),
      row('mesh of 16, 2% lost', '99.9%, then 100%', {
        peers: 16,
        degree: 'mesh',
        lost: buildLossRates(LOSS_RATE),
      }),
      row(`${graph} at degree 5, every have, graft and prune lost`, '100%', {
        peers: graph,
        degree: 5,
        lost: { have: 1, graft: 1, prune: 1 },
      }),
    ],
  };
}

function prune(quick: boolean): ExperimentTable {
  const peers = getSizes(quick).graph;
  const degree = DEGREES.medium;
  const describeLoss = (lost?: number): string => (lost === undefined ? '' : `, ${lost * 100}% lost`);
  const row = (pruneAfter: number, size: number, lost?: number): ExperimentRow => ({
    label: `${size} peers${describeLoss(lost)}: after ${pruneAfter}`,
    goal: 'none',
    run: ({ seed, progress }) => {
      const strategy = { kind: 'tree', pruneAfter } as const;
      const options = {
        seed,
        strategy,
        peers: size,
        degree,
        writers: size / PEERS_PER_WRITER.prune,
        progress,
      };
      const messages = lost === undefined ? {} : { lost: buildLossRates(lost) };
      const { warmUp, steady } = runSteady({ ...options, ...messages, warmUp: 6, writes: 12 });
      return {
        'warm-up redundancy': warmUp.window.redundancy,
        'steady redundancy': steady.window.redundancy,
        'warm-up prunes': warmUp.traffic.messages['prune'] ?? 0,
        'steady prunes': steady.traffic.messages['prune'] ?? 0,
        'steady grafts': steady.traffic.messages['graft'] ?? 0,
        'last delivery': steady.window.hops.last,
        'bytes / minimum': warmUp.traffic.bytes / warmUp.window.minBytes,
      };
    },
  });
  return {
    name: 'prune',
    title: 'Prune threshold',
    note: `${peers} peers without loss, and 60 peers that lose 2% of their broadcast messages, at degree ${degree}. A quarter of the peers write. Each row prunes a link after the given number of duplicate frames. The warm-up is the first six writes of each writer, and the steady state is the next twelve.`,
    strategies: { trees: { kind: 'tree' } },
    metrics: [
      meanMetric('warm-up redundancy', fixed(2)),
      meanMetric('steady redundancy', fixed(2)),
      meanMetric('warm-up prunes', formatApproximate),
      meanMetric('steady prunes', formatApproximate),
      meanMetric('steady grafts', formatApproximate),
      meanMetric('last delivery', fixed(1)),
      meanMetric('bytes / minimum', fixed(1)),
    ],
    rows: [
      ...PRUNE_THRESHOLDS.map((threshold) => row(threshold, peers)),
      ...PRUNE_THRESHOLDS.map((threshold) => row(threshold, 60, LOSS_RATE)),
    ],
  };
}

function speed(quick: boolean): ExperimentTable {
  const { speed: peers, bursts } = getSizes(quick);
  const writers = peers / PEERS_PER_WRITER.speed;
  const row = (
    label: string,
    goal: string,
    options: Pick<SteadyOptions, 'writers' | 'writes' | 'burst'>,
  ): ExperimentRow => ({
    label: `${peers} at degree 5, ${label}`,
    goal,
    once: true,
    run: (run) => {
      const before = process.cpuUsage();
      const { steady } = runSteady({ ...run, ...options, peers, degree: 5, warmUp: 0 });
      const { user, system } = process.cpuUsage(before);
      const millis = (user + system) / 1000;
      const writes = options.writers * options.writes * (options.burst ?? 1);
      return {
        'CPU time': steady.reached < 1 ? null : millis,
        'per delivery': millis / (writes * (peers - 1)),
      };
    },
  });
  return {
    name: 'speed',
    title: 'Simulator speed',
    note: 'The CPU cost of a run on this machine, from the first peer to the last delivery, including building the trees. A run delivers 10,000 writes (1,000 with --quick) to every other peer. Results depend on the machine.',
    strategies: { trees: { kind: 'tree' } },
    metrics: [meanMetric('CPU time', seconds), meanMetric('per delivery', micros)],
    rows: [
      row('20 peers write 25 keys at a time', '60 s', { writers: 20, writes: bursts, burst: 25 }),
      row(`${writers} peers write one key at a time`, '60 s', { writers, writes: 50 }),
    ],
  };
}
