import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { median, formatNumber, formatSeries } from '../../harness/stats.js';
import type { BenchRound, BenchScenario, BenchVerdict } from './scenario.js';

const DURATION_MS = 100;
/**
 * The number of periods for warming up, and the number of periods for measuring. Each period lasts
 * `DURATION_MS`.
 */
const WARM_UP_SLICES = 20;
const SLICES = 30;
const CONNECTIONS = 32;

/** Runs requests on one connection, one at a time, until `isMoreWanted` returns false after a response. */
export type LoadConnection = (isMoreWanted: () => boolean) => Promise<void>;
type Connect = (port: number) => Promise<LoadConnection>;

/** A transport (HTTP or Socket.IO) to benchmark. */
export interface Endpoint {
  /** The scenario name. It also selects the bare framework server in `server-worker.ts`. */
  readonly name: 'http' | 'events';
  /** The minimum throughput of the peer, as a fraction of the bare framework's. */
  readonly minRatio: number;
  /** The load generators, by metric name. */
  readonly clients: Readonly<Record<string, Connect>>;
  /** For the metrics whose load generator works only with a peer: the one for the bare server, and the target. */
  readonly baselines?: Readonly<Record<string, { readonly connect: Connect; readonly minRatio: number }>>;
}

/**
 * Compares a peer's throughput with that of a bare server, which uses the same framework and returns a fixed
 * body.
 */
export const compareWithFramework = (endpoint: Endpoint): BenchScenario => ({
  name: endpoint.name,
  // These scenarios are excluded by default. They take longer than a quick run of all the other scenarios
  // combined.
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

function buildVerdict(
  { name, minRatio, clients, baselines }: Endpoint,
  rounds: readonly BenchRound[],
): BenchVerdict {
  const figures = Object.keys(clients).map((figure) => {
    const targetRatio = baselines?.[figure]?.minRatio ?? minRatio;
    const ratios = rounds.map(({ memory, plain }) => {
      const peerRate = memory?.[figure] ?? 0;
      const bareRate = plain?.[figure] ?? 1;
      return peerRate / bareRate;
    });
    const rate = median(rounds.map(({ memory }) => memory?.[figure] ?? 0));
    const share = formatSeries(ratios);
    return {
      line: `${name}: ${formatNumber(rate)} ${figure}/s in memory, ${share} of the bare framework's throughput; the target is ${targetRatio}.`,
      passed: median(ratios) >= targetRatio,
    };
  });
  return { lines: figures.map(({ line }) => line), passed: figures.every(({ passed }) => passed) };
}

/**
 * Measures the peer and the bare framework server alternately, for short periods, so that background load
 * affects both equally.
 */
async function compare({ name, clients, baselines }: Endpoint): Promise<BenchRound> {
  const servers = ['peer', name].map(
    (kind) => new Worker(new URL('server-worker.js', import.meta.url), { workerData: kind }),
  );
  try {
    const [peerPort = 0, barePort = 0] = await Promise.all(servers.map(receivePort));
    // The mean rates, under the names of their variants: `memory` is the peer, and `plain` the bare server.
    const memory: Record<string, number> = {};
    const plain: Record<string, number> = {};
    for (let slice = 0; slice < WARM_UP_SLICES + SLICES; slice++) {
      for (const [figure, connect] of Object.entries(clients)) {
        const connectToBare = baselines?.[figure]?.connect ?? connect;
        const peerRate = await measureThroughput(peerPort, connect);
        const bareRate = await measureThroughput(barePort, connectToBare);
        if (slice < WARM_UP_SLICES) continue;
        memory[figure] = (memory[figure] ?? 0) + peerRate / SLICES;
        plain[figure] = (plain[figure] ?? 0) + bareRate / SLICES;
      }
    }
    return { memory, plain };
  } finally {
    for (const server of servers) await server.terminate();
  }
}

/** Returns the responses per second, with one request in flight per connection. */
async function measureThroughput(port: number, connect: Connect): Promise<number> {
  const connections = await Promise.all(Array.from({ length: CONNECTIONS }, () => connect(port)));
  let count = 0;
  const end = performance.now() + DURATION_MS;
  // A connection calls this once after each response, so it also counts the responses.
  const isMoreWanted = (): boolean => {
    if (performance.now() >= end) return false;
    count++;
    return true;
  };
  await Promise.all(connections.map((run) => run(isMoreWanted)));
  return (1000 * count) / DURATION_MS;
}

async function receivePort(server: Worker): Promise<number> {
  const [port] = (await once(server, 'message')) as [number];
  return port;
}
