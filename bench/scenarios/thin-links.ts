import { randomBytes } from 'node:crypto';
import process from 'node:process';
import { Command } from 'commander';
import { pollUntil } from '../../src/contract/poll-until.js';
import { Peer } from '../../src/index.js';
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
const POLL_MS = 100;
const CONFIG = {
  port: 0,
  storage: 'memory',
  gossip: { discovery: false },
  log: { level: 'silent' },
} as const;

new Command('npm run bench -- thin-links')
  .description(`Times the join of a peer over thin links with a round trip of ${ROUND_TRIP_MS} ms.`)
  .parse();

const createValue = (length: number): string => randomBytes(length).toString('base64').slice(0, length);

async function measureJoin(kilobits: number): Promise<string[]> {
  const source = await Peer.open(CONFIG);
  const small = Array.from({ length: SMALL_KEYS }, (_, i) => [`key${i}`, createValue(SMALL_LENGTH)] as const);
  await source.setMany(small);
  await source.set('large', createValue(LARGE_LENGTH));
  const proxy = await Proxy.to(source.port, { noDelay: true });
  proxy.delayMs = ROUND_TRIP_MS / 2;
  proxy.bytesPerSecond = kilobits * BYTES_PER_KILOBIT;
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

const rows = await Promise.all(KILOBITS_PER_SECOND.map(measureJoin));
const header = ['', 'the values need, s', 'join, s', 'ratio', 'connections'];
process.stdout.write(`${formatAlignedTable(header, rows)}\n`);
