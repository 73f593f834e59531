import { readFileSync } from 'node:fs';
import { buildKey, buildValue } from '../test-data.js';
import { quantile } from '../stats.js';
import type { SystemUnderTest, LeaderConnection } from './system-under-test.js';

const KEYS = 10_000;
const ROWS = Array.from(
  { length: KEYS },
  (_, i) => [buildKey('k', i), JSON.stringify(buildValue(i))] as const,
);
const MAX_CONNECTIONS = 16;
/** In which Linux counts the time of a process. */
const TICK_US = 10_000;

export interface Workload {
  readonly kind: 'writes' | 'reads';
  /** Each makes its next call when the last one is answered. */
  readonly clients: number;
}

export interface LoadMetrics {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU for each call: of the three servers together, and of this process. */
  readonly serversUs: number;
  readonly clientUs: number;
}

/** Writes all keys. Then come single calls: what runs once for each batch is not compiled before there were thousands of batches. */
export async function fill(contender: SystemUnderTest): Promise<void> {
  await drive(contender, { kind: 'writes', clients: 256 }, (calls) => calls < KEYS);
  await drive(contender, { kind: 'writes', clients: 1 }, (calls) => calls < KEYS);
}

/** After half as long of the same load, which does not count. */
export async function measure(
  contender: SystemUnderTest,
  load: Workload,
  seconds: number,
): Promise<LoadMetrics> {
  await drive(contender, load, (_, ms) => ms < 500 * seconds);
  return drive(contender, load, (_, ms) => ms < 1000 * seconds);
}

async function drive(
  contender: SystemUnderTest,
  { kind, clients }: Workload,
  goesOn: (calls: number, ms: number) => boolean,
): Promise<LoadMetrics> {
  const lines = await Promise.all(
    Array.from({ length: Math.min(clients, MAX_CONNECTIONS) }, () => contender.connect()),
  );
  const [servers, own, begin] = [cpuUs(contender.pids), cpuUs([process.pid]), performance.now()];
  const times: number[] = [];
  let calls = 0;
  const client = async (line: LeaderConnection): Promise<void> => {
    for (let at = performance.now(); goesOn(calls, at - begin); at = performance.now()) {
      const [key, json] = ROWS[calls++ % KEYS] as (typeof ROWS)[number];
      if (kind === 'writes') await line.set(key, json);
      else if (!(await line.get(key)).includes(json)) throw new Error(`${key} is not what was written`);
      times.push(performance.now() - at);
    }
  };
  try {
    await Promise.all(
      Array.from({ length: clients }, (_, i) => client(lines[i % lines.length] as LeaderConnection)),
    );
    return {
      perSecond: (1000 * calls) / (performance.now() - begin),
      serversUs: (cpuUs(contender.pids) - servers) / calls,
      clientUs: (cpuUs([process.pid]) - own) / calls,
      p50Ms: quantile(times, 0.5),
      p99Ms: quantile(times, 0.99),
    };
  } finally {
    for (const line of lines) line.close();
  }
}

/** With all their threads, and what the system did for them; only Linux tells. */
function cpuUs(pids: readonly number[]): number {
  if (process.platform !== 'linux') return NaN;
  const ticks = pids.flatMap((pid) =>
    readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /, '')
      .split(' ')
      .slice(11, 13),
  );
  return TICK_US * ticks.reduce((sum, part) => sum + Number(part), 0);
}
