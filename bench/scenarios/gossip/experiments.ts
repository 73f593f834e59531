import { runBackground } from '../../../simulator/experiment/background-traffic.ts';
import type { BroadcastMode } from '../../../simulator/experiment/cluster-setup.ts';
import { buildLossRates } from '../../../simulator/experiment/cluster-setup.ts';
import { TREE_WARM_UP_WRITES } from '../../../simulator/experiment/measurement-window.ts';
import { runSteady, type SteadyOptions } from '../../../simulator/experiment/steady-state.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import { sum } from '../../harness/stats.ts';
import type { RunMetrics, Metric, ExperimentRow, ExperimentRun, ExperimentTable } from './markdown-table.ts';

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

const meanMetric = (name: string, format: Metric['format']): Metric => ({ name, aggregate: 'mean', format });
const maxMetric = (name: string, format: Metric['format']): Metric => ({ name, aggregate: 'max', format });
const minMetric = (name: string, format: Metric['format']): Metric => ({ name, aggregate: 'min', format });

/**
 * An anti-entropy interval so long that anti-entropy does not run during the writes. Jitter can halve the
 * interval, but even half of it is longer than the write phase.
 */
const NO_ROUND_MS = 60_000;

/** The cluster sizes of the experiments. The notes of the tables describe the other parameters. */
const FULL_SIZES = { smallMesh: 16, largeMesh: 51, graph: 200 };
const QUICK_SIZES = { smallMesh: 16, largeMesh: 30, graph: 60 };
const FLEET_SIZES = { full: [4, 40, 100], quick: [4, 20] };
/** The columns of the background table, with the message types that each one counts. */
const BACKGROUND_COLUMNS: Readonly<Record<string, readonly PeerMessage['type'][]>> = {
  pings: ['ping', 'pong'],
  'have, graft, prune': ['have', 'graft', 'prune'],
  announcements: ['members'],
  'anti-entropy': ['digest', 'same', 'vectors', 'deltaRequest', 'chunk', 'credit'],
};
/** Mean numbers of links per peer. */
const DEGREES = { sparse: 5, dense: 8 };
const LOSS_RATE = 0.02;

const getSizes = (quick: boolean): typeof FULL_SIZES => (quick ? QUICK_SIZES : FULL_SIZES);

/** Flooding builds no trees, so it needs no warm-up. */
const countWarmUpWrites = ({ kind }: BroadcastMode): number => (kind === 'tree' ? TREE_WARM_UP_WRITES : 0);

/** With `quick`, the clusters are smaller, so that all experiments finish within a minute. */
export const buildExperiments = ({ quick }: { quick: boolean }): readonly ExperimentTable[] => [
  redundancy(quick),
  background(quick),
  loss(quick),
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
