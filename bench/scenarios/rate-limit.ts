/** Counts the requests that an attacker gets through a rate limit that three processes share in a counter bucket. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { parsePositive } from '../../test/tools/parse-positive.ts';
import { findFreePorts } from '../../test/tools/ports.ts';
import { describeMachine } from '../harness/machine-info.ts';
import { formatOrigin, writeSection } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';
import type { LimitedRoute, LimitedServerSetup } from './rate-limit-server.ts';

const PROCESSES = 3;
const LIMITS = [5, 100, 1000];
const CALLERS_PER_PROCESS = 10;
const TOO_MANY_REQUESTS = 429;
const ROUTES = LIMITS.flatMap((limit): LimitedRoute[] => [
  { path: `/${limit}/off`, limit, syncIntervalMs: 0 },
  { path: `/${limit}/on`, limit, syncIntervalMs: undefined },
]);

const { rounds, report, json } = new Command('npm run bench -- rate-limit')
  .description('Counts the requests that pass a rate limit, with reserved counts off and on.')
  .option('--rounds <n>', 'rounds of each attack; the table shows the highest count', parsePositive, 3)
  .option('--report', 'write the table of docs/internals/benchmarks.md')
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<{ rounds: number; report?: true; json?: true }>();

/** Sends a request to one process, and returns whether it was admitted. */
type Target = () => Promise<boolean>;
type Attack = (targets: readonly Target[]) => Promise<void>;

async function sendUntilAllReject(targets: readonly Target[]): Promise<void> {
  for (;;) {
    const outcomes = [];
    for (const send of targets) outcomes.push(await send());
    if (!outcomes.includes(true)) return;
  }
}

const ATTACKS: Record<string, Attack> = {
  'round robin': sendUntilAllReject,
  // The first requests leave each process with a low total, which is the worst case for reserved counts.
  async 'one process after another'(targets) {
    for (const send of targets) await send();
    for (const send of targets) await sendUntilAllReject([send]);
  },
  async [`${PROCESSES * CALLERS_PER_PROCESS} at once`](targets) {
    const callers = Array.from({ length: CALLERS_PER_PROCESS }, () => targets).flat();
    await Promise.all(callers.map((send) => sendUntilAllReject([send])));
  },
};

async function countAdmitted(attack: Attack, urls: readonly string[]): Promise<number> {
  const headers = { 'x-user': randomUUID() };
  let admitted = 0;
  const targets = urls.map((url) => async () => {
    const response = await fetch(url, { headers });
    const body = await response.text();
    if (response.status === TOO_MANY_REQUESTS) return false;
    if (!response.ok) throw new Error(`a request failed: ${body}`);
    admitted++;
    return true;
  });
  await attack(targets);
  return admitted;
}

async function measure({ path, limit, syncIntervalMs }: LimitedRoute, ports: readonly number[]) {
  const urls = ports.map((port) => `http://127.0.0.1:${port}${path}`);
  const admitted: Record<string, number[]> = {};
  for (const [name, attack] of Object.entries(ATTACKS)) {
    const counts = [];
    for (let round = 0; round < rounds; round++) counts.push(await countAdmitted(attack, urls));
    admitted[name] = counts;
  }
  return { limit, reserves: syncIntervalMs !== 0, admitted };
}

function waitForPort(server: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('message', resolve);
    server.once('exit', () => reject(new Error('a server did not start')));
  });
}

async function run(folder: string) {
  const peers = await findFreePorts(PROCESSES);
  const common = { peers, buckets: { limits: { policy: 'counter' } }, log: { level: 'silent' } } as const;
  const servers = peers.map((port) => {
    const config = { ...common, port, dataDir: join(folder, String(port)) };
    const setup: LimitedServerSetup = { config, routes: ROUTES, processes: PROCESSES };
    return fork(new URL('rate-limit-server.ts', import.meta.url), [JSON.stringify(setup)]);
  });
  const exits = servers.map((server) => once(server, 'exit'));
  try {
    const ports = await Promise.all(servers.map(waitForPort));
    const rows = [];
    for (const route of ROUTES) rows.push(await measure(route, ports));
    return rows;
  } finally {
    for (const server of servers) server.kill();
    await Promise.all(exits);
  }
}

const folder = await mkdtemp(join(tmpdir(), 'rumeur-bench-'));
const results = await run(folder).finally(() => rm(folder, { recursive: true, force: true }));
const machine = describeMachine();
const cells = results.map(({ limit, reserves, admitted }) => [
  String(limit),
  reserves ? 'on' : 'off',
  ...Object.values(admitted).map((counts) => String(Math.max(...counts))),
]);
const table = formatAlignedTable(['limit', 'reserved counts', ...Object.keys(ATTACKS)], cells);
const figures = `Requests admitted by ${PROCESSES} processes, the highest of ${rounds} rounds:\n\n${table}`;
console.log(json ? JSON.stringify({ machine, results }, null, 2) : `${figures}\n${formatOrigin(machine)}`);
if (report) writeSection('docs/internals/benchmarks.md', 'rate-limit', figures, machine);
