import { buildKey, buildValue } from '../../harness/test-data.ts';
import { measureRates, type Rates } from '../../harness/warm-up.ts';
import type { SystemUnderTest, LeaderConnection } from './system-under-test.ts';

const KEYS = 10_000;
const ROWS = Array.from(
  { length: KEYS },
  (_, i) => [buildKey('k', i), JSON.stringify(buildValue(i))] as const,
);
const MAX_CONNECTIONS = 16;
export const CLIENT_COUNTS = { writes: [1, 16, 256], reads: [1, 64] } as const;

type Workload = keyof typeof CLIENT_COUNTS;

/** Enough concurrent callers to fill large batches. */
const FILL_CALLERS = 256;

/**
 * Writes all keys with many concurrent clients, and then rewrites the keys one at a time. The second pass
 * puts each write in its own batch, so that the JIT compiler also warms up the per-batch code.
 * @param maxMs the time limit of the second pass
 */
export async function fill(system: SystemUnderTest, maxMs: number): Promise<void> {
  await drive(system, 'writes', FILL_CALLERS, (calls) => calls < KEYS);
  await drive(system, 'writes', 1, (calls, ms) => calls < KEYS && ms < maxMs);
}

/** Returns the calls per second. Each client has one call in flight. */
export function measure(
  system: SystemUnderTest,
  workload: Workload,
  clients: number,
  durationMs: number,
): Promise<Rates> {
  return measureRates((limitMs) => drive(system, workload, clients, (_, ms) => ms < limitMs), durationMs);
}

async function drive(
  system: SystemUnderTest,
  workload: Workload,
  clients: number,
  shouldContinue: (calls: number, ms: number) => boolean,
): Promise<number> {
  const connections = await Promise.all(
    Array.from({ length: Math.min(clients, MAX_CONNECTIONS) }, () => system.connect()),
  );
  const begin = performance.now();
  let calls = 0;
  const client = async (connection: LeaderConnection): Promise<void> => {
    while (shouldContinue(calls, performance.now() - begin)) {
      const [key, json] = ROWS[calls % KEYS] as (typeof ROWS)[number];
      calls++;
      await (workload === 'writes' ? connection.set(key, json) : connection.get(key));
    }
  };
  try {
    await Promise.all(
      Array.from({ length: clients }, (_, i) =>
        client(connections[i % connections.length] as LeaderConnection),
      ),
    );
    return (1000 * calls) / (performance.now() - begin);
  } finally {
    for (const connection of connections) connection.close();
  }
}
