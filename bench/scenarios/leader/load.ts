import { readCpuMicros } from '../../harness/cpu-time.js';
import { buildKey, buildValue } from '../../harness/test-data.js';
import { quantile } from '../../harness/stats.js';
import type { SystemUnderTest, LeaderConnection } from './system-under-test.js';

const KEYS = 10_000;
const ROWS = Array.from(
  { length: KEYS },
  (_, i) => [buildKey('k', i), JSON.stringify(buildValue(i))] as const,
);
const MAX_CONNECTIONS = 16;
export const CLIENT_COUNTS = [1, 16, 256];

export interface LeaderWorkload {
  readonly kind: 'writes' | 'reads';
  /** The number of clients. Each has one call in flight. */
  readonly clients: number;
}

export interface LoadMetrics {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /**
   * CPU microseconds per call: `serversUs` for the three servers together, and `clientUs` for this process.
   */
  readonly serversUs: number;
  readonly clientUs: number;
}

/**
 * Writes all keys with many concurrent clients, and then rewrites the keys one at a time. The second pass
 * puts each write in its own batch, so that the JIT compiler also warms up the per-batch code.
 * @param maxMs the time limit of the second pass
 */
export async function fill(system: SystemUnderTest, maxMs = Infinity): Promise<void> {
  await drive(system, { kind: 'writes', clients: 256 }, (calls) => calls < KEYS);
  await drive(system, { kind: 'writes', clients: 1 }, (calls, ms) => calls < KEYS && ms < maxMs);
}

/** Measures a workload, after a warm-up of half the duration. */
export async function measure(
  system: SystemUnderTest,
  load: LeaderWorkload,
  seconds: number,
): Promise<LoadMetrics> {
  const durationMs = 1000 * seconds;
  await drive(system, load, (_, ms) => ms < durationMs / 2);
  return drive(system, load, (_, ms) => ms < durationMs);
}

async function drive(
  system: SystemUnderTest,
  { kind, clients }: LeaderWorkload,
  shouldContinue: (calls: number, ms: number) => boolean,
): Promise<LoadMetrics> {
  const connections = await Promise.all(
    Array.from({ length: Math.min(clients, MAX_CONNECTIONS) }, () => system.connect()),
  );
  const servers = readCpuMicros(system.pids);
  const own = readCpuMicros([process.pid]);
  const begin = performance.now();
  const times: number[] = [];
  let calls = 0;
  const client = async (connection: LeaderConnection): Promise<void> => {
    for (;;) {
      const at = performance.now();
      if (!shouldContinue(calls, at - begin)) return;
      const [key, json] = ROWS[calls % KEYS] as (typeof ROWS)[number];
      calls++;
      if (kind === 'writes') {
        await connection.set(key, json);
      } else {
        const response = await connection.get(key);
        if (!response.includes(json)) throw new Error(`${key} has an unexpected value`);
      }
      times.push(performance.now() - at);
    }
  };
  try {
    await Promise.all(
      Array.from({ length: clients }, (_, i) =>
        client(connections[i % connections.length] as LeaderConnection),
      ),
    );
    return {
      perSecond: (1000 * calls) / (performance.now() - begin),
      serversUs: (readCpuMicros(system.pids) - servers) / calls,
      clientUs: (readCpuMicros([process.pid]) - own) / calls,
      p50Ms: quantile(times, 0.5),
      p99Ms: quantile(times, 0.99),
    };
  } finally {
    for (const connection of connections) connection.close();
  }
}
