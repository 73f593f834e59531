import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { Command } from 'commander';
import { pollUntil } from '../../src/contract/poll-until.js';
import { Peer } from '../../src/index.js';
import { findFreePorts } from '../../test/tools/ports.js';
import { Proxy } from '../../test/tools/proxy.js';
import { formatAlignedTable } from '../report/result-table.js';

const KILOBITS_PER_SECOND = [64, 1000];
const BYTES_PER_KILOBIT = 125;
const ROUND_TRIP_MS = 600;
const SMALL_KEYS = 1000;
const SMALL_LENGTH = 100;
/** With its quotes, this string has the maximum size of a value. */
const LARGE_LENGTH = 2 ** 20 - 2;
const MAX_RATIO = 1.5;
const VOTERS = 3;
const WAIT_MS = 300_000;
const POLL_MS = 100;
const CONFIG = {
  port: 0,
  storage: 'memory',
  gossip: { discovery: false },
  log: { level: 'silent' },
} as const;

new Command('npm run bench -- thin-links')
  .description(
    `Times a join and a large write of a leader over thin links with a round trip of ${ROUND_TRIP_MS} ms.`,
  )
  .parse();

const createValue = (length: number): string => randomBytes(length).toString('base64').slice(0, length);

async function openThinLink(port: number, kilobits: number): Promise<Proxy> {
  const proxy = await Proxy.to(port, { noDelay: true });
  proxy.delayMs = ROUND_TRIP_MS / 2;
  proxy.bytesPerSecond = kilobits * BYTES_PER_KILOBIT;
  return proxy;
}

async function measureJoin(kilobits: number): Promise<string[]> {
  const source = await Peer.open(CONFIG);
  const small = Array.from({ length: SMALL_KEYS }, (_, i) => [`key${i}`, createValue(SMALL_LENGTH)] as const);
  await source.setMany(small);
  await source.set('large', createValue(LARGE_LENGTH));
  const proxy = await openThinLink(source.port, kilobits);
  const neededSeconds = (LARGE_LENGTH + SMALL_KEYS * SMALL_LENGTH) / proxy.bytesPerSecond;
  process.stderr.write(`at ${kilobits} kbit/s, the values need ${neededSeconds.toFixed(0)} s\n`);

  const startedAt = performance.now();
  const joiner = await Peer.open({ ...CONFIG, peers: [proxy.port] });
  const hasAllKeys = async (): Promise<boolean> =>
    (await joiner.buckets())['default']?.keys === SMALL_KEYS + 1;
  const hasJoined = await pollUntil(hasAllKeys, { intervalMs: POLL_MS, timeoutMs: 2 * neededSeconds * 1000 });
  const seconds = hasJoined ? (performance.now() - startedAt) / 1000 : Infinity;
  const ratio = seconds / neededSeconds;
  const { connections } = proxy;
  await Promise.all([joiner.close(), source.close(), proxy.close()]);
  if (ratio > MAX_RATIO || connections > 1) process.exitCode = 1;
  return [
    `${kilobits} kbit/s`,
    neededSeconds.toFixed(1),
    seconds.toFixed(1),
    ratio.toFixed(2),
    String(connections),
  ];
}

/** Opens voters with the default timeouts. Each dials the earlier ones over a thin link. */
async function openVoters(folder: string, kilobits: number): Promise<{ voters: Peer[]; proxies: Proxy[] }> {
  const voters: Peer[] = [];
  const proxies: Proxy[] = [];
  for (const [index, port] of (await findFreePorts(VOTERS)).entries()) {
    const peers = proxies.map((proxy) => proxy.port);
    const proxy = await openThinLink(port, kilobits);
    proxies.push(proxy);
    const voter = await Peer.open({
      ...CONFIG,
      port,
      peers,
      advertise: `http://127.0.0.1:${proxy.port}`,
      storage: 'disk',
      dataDir: join(folder, String(index)),
      buckets: { default: { policy: 'leader', voters: VOTERS } },
    });
    voters.push(voter);
  }
  return { voters, proxies };
}

async function measureLeaderWrite(kilobits: number): Promise<string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-thin-links-'));
  const { voters, proxies } = await openVoters(folder, kilobits);
  const readStates = () => Promise.all(voters.map((voter) => voter.voters()));
  const readTerm = async (): Promise<number> => Math.max(...(await readStates()).map(({ term }) => term));
  const findLeader = async (): Promise<Peer | undefined> => {
    const states = await readStates();
    return voters[states.findIndex(({ role }) => role === 'leader')];
  };
  const leader = await pollUntil(findLeader, { intervalMs: POLL_MS, timeoutMs: WAIT_MS });
  if (!leader) throw new Error(`no leader was elected at ${kilobits} kbit/s`);
  await leader.set('before', 1, { timeoutMs: WAIT_MS });
  const term = await readTerm();

  const startedAt = performance.now();
  await leader.set('large', createValue(LARGE_LENGTH), { timeoutMs: WAIT_MS });
  const seconds = (performance.now() - startedAt) / 1000;
  await leader.set('after', 1, { timeoutMs: WAIT_MS });
  const elections = (await readTerm()) - term;
  await Promise.all([...voters, ...proxies].map((resource) => resource.close()));
  rmSync(folder, { recursive: true });
  if (elections > 0) process.exitCode = 1;
  return [`${kilobits} kbit/s`, seconds.toFixed(1), String(elections)];
}

const [rows, writeRows] = await Promise.all([
  Promise.all(KILOBITS_PER_SECOND.map(measureJoin)),
  Promise.all(KILOBITS_PER_SECOND.map(measureLeaderWrite)),
]);
const header = ['', 'the values need, s', 'join, s', 'ratio', 'connections'];
process.stdout.write(`${formatAlignedTable(header, rows)}\n`);
process.stdout.write(`${formatAlignedTable(['', 'a leader writes 1 MiB, s', 'elections'], writeRows)}\n`);
