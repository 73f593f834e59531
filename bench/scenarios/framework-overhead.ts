import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { median, formatNumber } from '../stats.js';
import type { BenchRound, BenchScenario, BenchVerdict } from './scenario.js';

const DURATION_MS = 100;
/** Turns in which the code is compiled, and those that count. */
const [FIRST_TURNS, TURNS] = [20, 30];
const CONNECTIONS = 32;

/** A connection. It calls `isMoreWanted` with each answer, asks again for as long as that says so, and then ends. */
export type LoadConnection = (isMoreWanted: () => boolean) => Promise<void>;
type Connect = (port: number) => Promise<LoadConnection>;

/** A door of a peer. */
export interface Endpoint {
  /** Also that of the bare server, in `process/server-worker.ts`. */
  readonly name: 'http' | 'events';
  /** What the peer has to answer, as a part of what the bare framework does. */
  readonly least: number;
  /** By the name of their figure. */
  readonly clients: Readonly<Record<string, Connect>>;
}

/** What a peer answers in a second, beside the framework alone, which answers the same body and does nothing. */
export const compareWithFramework = (endpoint: Endpoint): BenchScenario => ({
  name: endpoint.name,
  // Together they take longer than a quick run of all others.
  isExtra: true,
  async run({ rounds, progress }): Promise<BenchRound[]> {
    const results: BenchRound[] = [];
    for (let round = 1; round <= rounds; round++) {
      progress(`${endpoint.name}, round ${round} of ${rounds}`);
      results.push(await compare(endpoint));
    }
    return results;
  },
  judge: (rounds) => buildVerdict(endpoint, rounds),
});

function buildVerdict({ name, least, clients }: Endpoint, rounds: readonly BenchRound[]): BenchVerdict {
  const figures = Object.keys(clients).map((figure) => {
    const ratios = rounds.map(({ memory, plain }) => (memory?.[figure] ?? 0) / (plain?.[figure] ?? 1));
    const rate = median(rounds.map(({ memory }) => memory?.[figure] ?? 0));
    const share = `${formatNumber(median(ratios))} (${formatNumber(Math.min(...ratios))}-${formatNumber(Math.max(...ratios))})`;
    return {
      line: `${name}: ${formatNumber(rate)} ${figure}/s in memory, ${share} of what the bare framework answers; at least ${least} are wanted.`,
      isWell: median(ratios) >= least,
    };
  });
  return { lines: figures.map(({ line }) => line), isWell: figures.every(({ isWell }) => isWell) };
}

/** Both are asked in short turns, so that what else the machine does hits both alike. */
async function compare({ name, clients }: Endpoint): Promise<BenchRound> {
  const servers = ['peer', name].map(
    (kind) => new Worker(new URL('../process/server-worker.js', import.meta.url), { workerData: kind }),
  );
  try {
    const ports = await Promise.all(
      servers.map(async (server) => ((await once(server, 'message')) as [number])[0]),
    );
    const counts = ports.map((): Record<string, number> => ({}));
    for (let turn = -FIRST_TURNS; turn < TURNS; turn++)
      for (const [figure, connect] of Object.entries(clients))
        for (const [i, port] of ports.entries()) {
          const answers = await countAnswers(port, connect);
          if (turn >= 0) add(counts[i], figure, answers / TURNS);
        }
    const [memory = {}, plain = {}] = counts;
    return { memory, plain };
  } finally {
    for (const server of servers) await server.terminate();
  }
}

/** Answers a second to clients that each ask again when they are answered. */
async function countAnswers(port: number, connect: Connect): Promise<number> {
  const askers = await Promise.all(Array.from({ length: CONNECTIONS }, () => connect(port)));
  let count = 0;
  const end = performance.now() + DURATION_MS;
  const isMoreWanted = (): boolean => {
    if (performance.now() >= end) return false;
    count++;
    return true;
  };
  await Promise.all(askers.map((ask) => ask(isMoreWanted)));
  return (1000 * count) / DURATION_MS;
}

function add(figures: Record<string, number> | undefined, name: string, more: number): void {
  if (figures) figures[name] = (figures[name] ?? 0) + more;
}
