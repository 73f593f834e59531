/** Compares the CPU time of counts, listings by tag and `sismember` at a small and a large peer, in alternating windows. */
import { Command } from 'commander';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect } from '../../src/client/connect.ts';
import { type Database, Peer } from '../../src/index.ts';
import { parsePositive } from '../../test/tools/parse-positive.ts';
import { readOwnCpuMs } from '../harness/cpu-time.ts';
import { describeMachine } from '../harness/machine-info.ts';
import { formatNumber, formatVerdict, median } from '../harness/stats.ts';
import { formatOrigin } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';

const SMALL = 10_000;
/** The keys that a count or a listing finds. Those with the tag are spread over the whole bucket. */
const ANSWER = 100;
const BATCH = 1_000;
const SHOPS = 50;
/** A set of a leader bucket is one value, so it must stay below 1 MiB. */
const MAX_LEADER_MEMBERS = 50_000;
const WINDOW_MS = 100;
const MIN_SISMEMBER_RATIO = 0.8;
/** A larger store misses the CPU's caches more often, even if a call does the same work. */
const MAX_GROWTH = 2;
const TTL_MS = 86_400_000;
const BUCKETS = { sets: { policy: 'set' }, leader: { policy: 'leader', voters: 1 } } as const;

const { keys: large, rounds } = new Command('npm run bench -- finding')
  .description('Measures count, listings by tag and sismember among 10,000 keys and among many more.')
  .option('--keys <n>', 'the keys of the large peer, a multiple of 1,000', parsePositive, 1_000_000)
  .option('--rounds <n>', 'windows for each call; the table shows the median', parsePositive, 7)
  .parse()
  .opts<{ keys: number; rounds: number }>();

interface Subject {
  readonly peer: Peer;
  readonly client: Database;
  /** The keys with the tag `wanted`. */
  readonly wanted: readonly string[];
}

type Call = (subject: Subject, key: string) => Promise<unknown>;

const toKey = (i: number): string => `order:${String(i).padStart(8, '0')}`;
/** Selects `ANSWER` keys. */
const PREFIX = toKey(5_000).slice(0, -2);

/** V8 keeps the hash of a string that is used again, but the key of a request is a new string. */
const copyKey = (key: string): string => key.slice(0, 1) + key.slice(1);

const CALLS = {
  get: ({ peer }, key) => peer.get(key, { bucket: 'default' }),
  sismember: ({ peer }, key) => peer.sismember('cards', key, { bucket: 'sets' }),
  'get, new strings': ({ peer }, key) => peer.get(copyKey(key), { bucket: 'default' }),
  'sismember, new strings': ({ peer }, key) => peer.sismember('cards', copyKey(key), { bucket: 'sets' }),
  'get, client': ({ client }, key) => client.get(key, { bucket: 'default' }),
  'sismember, client': ({ client }, key) => client.sismember('cards', key, { bucket: 'sets' }),
  'get, leader': ({ peer }) => peer.get('small', { bucket: 'leader' }),
  'sismember, leader': ({ peer }, key) => peer.sismember('cards', key, { bucket: 'leader' }),
  'count of a prefix': ({ peer }) => peer.count({ prefix: PREFIX }),
  'count of a tag': ({ peer }) => peer.count({ tag: 'wanted' }),
  'keys of a tag': ({ peer }) => peer.keys({ tag: 'wanted' }).toArray(),
  'entries of a tag and a prefix': ({ peer }) => peer.entries({ tag: 'orders', prefix: PREFIX }).toArray(),
  'entries of a tag': ({ peer }) => peer.entries({ tag: 'wanted' }).toArray(),
} satisfies Record<string, Call>;

async function open(folder: string, size: number): Promise<Subject> {
  const dataDir = join(folder, String(size));
  const peer = await Peer.open({ port: 0, dataDir, buckets: BUCKETS, log: { level: 'error' } });
  const step = size / ANSWER;
  for (let first = 0; first < size; first += BATCH) {
    const numbers = Array.from({ length: BATCH }, (_, i) => first + i);
    const changes = numbers.map((i) => {
      const tags = ['orders', `receipt:${i}`, i % step === 0 ? 'wanted' : `shop:${i % SHOPS}`];
      return { key: toKey(i), value: { cents: i }, tags, ttlMs: TTL_MS };
    });
    await peer.batch(changes);
    await peer.sadd('cards', numbers.map(toKey), { bucket: 'sets' });
  }
  const members = Array.from({ length: Math.min(size, MAX_LEADER_MEMBERS) }, (_, i) => toKey(i));
  await peer.set('cards', members, { bucket: 'leader' });
  await peer.set('small', { cents: 1 }, { bucket: 'leader' });
  const wanted = Array.from({ length: ANSWER }, (_, i) => toKey(i * step));
  return { peer, client: await connect(peer.url), wanted };
}

/** Returns the CPU time of one call, in microseconds. */
async function runWindow(subject: Subject, call: Call): Promise<number> {
  const startedAt = readOwnCpuMs();
  let calls = 0;
  // The batches grow, because reading the CPU time costs more than the fastest call.
  for (let batch = 1; readOwnCpuMs() - startedAt < WINDOW_MS; batch *= 2) {
    for (let i = 0; i < batch; i++) await call(subject, subject.wanted[i % ANSWER] as string);
    calls += batch;
  }
  return (1000 * (readOwnCpuMs() - startedAt)) / calls;
}

/** Reports one long call, and the most CPU time that the peer has spent in one turn of the event loop. */
async function reportLongCall(label: string, call: () => Promise<number>): Promise<void> {
  const startedAt = readOwnCpuMs();
  const counted = call();
  let longestMs = readOwnCpuMs() - startedAt;
  let count: number | undefined;
  while (count === undefined) {
    const before = process.threadCpuUsage();
    count = await Promise.race([counted, nextTurn(undefined)]);
    const { user, system } = process.threadCpuUsage(before);
    longestMs = Math.max(longestMs, (user + system) / 1000);
  }
  const cpuMs = formatNumber(readOwnCpuMs() - startedAt);
  console.log(
    `${label}: ${formatNumber(count)} in ${cpuMs} ms of CPU, longest turn ${formatNumber(longestMs)} ms`,
  );
}

async function measure(subjects: readonly Subject[]): Promise<Map<string, number[]>> {
  const windows = new Map(Object.keys(CALLS).map((name) => [name, subjects.map((): number[] => [])]));
  for (let round = 0; round < rounds; round++) {
    for (const [name, call] of Object.entries<Call>(CALLS)) {
      for (const [i, subject] of subjects.entries()) {
        windows.get(name)?.[i]?.push(await runWindow(subject, call));
      }
    }
  }
  return new Map([...windows].map(([name, series]) => [name, series.map(median)]));
}

function formatRow(name: string, costs: ReadonlyMap<string, number[]>): string[] {
  const [atSmall = NaN, atLarge = NaN] = costs.get(name) ?? [];
  const cells = [name, formatNumber(atSmall), formatNumber(atLarge)];
  if (name.startsWith('get')) return [...cells, '', ''];
  if (!name.startsWith('sismember')) {
    const growth = atLarge / atSmall;
    return [...cells, `${growth.toFixed(2)} times the cost`, formatVerdict(growth <= MAX_GROWTH)];
  }
  const [getAtSmall = NaN, getAtLarge = NaN] = costs.get(name.replace('sismember', 'get')) ?? [];
  const ratios = [getAtSmall / atSmall, getAtLarge / atLarge];
  const text = `${ratios.map((ratio) => ratio.toFixed(2)).join(' and ')} of get`;
  return [...cells, text, formatVerdict(Math.min(...ratios) >= MIN_SISMEMBER_RATIO)];
}

const folder = await mkdtemp(join(tmpdir(), 'rumeur-finding-'));
const subjects: Subject[] = [];
try {
  for (const size of [SMALL, large]) subjects.push(await open(folder, size));
  const { peer } = subjects.at(-1) as Subject;
  await reportLongCall('first count of a tag, with its index', () => peer.count({ tag: 'wanted' }));
  await reportLongCall('first count of a prefix, with the key order', () => peer.count({ prefix: PREFIX }));
  await reportLongCall('count of all keys', () => peer.count());
  const costs = await measure(subjects);
  const columns = [
    'µs of CPU',
    `${formatNumber(SMALL)} keys`,
    `${formatNumber(large)} keys`,
    'ratio',
    'target',
  ];
  const rows = Object.keys(CALLS).map((name) => formatRow(name, costs));
  console.log(formatAlignedTable(columns, rows));
  console.log(formatOrigin(describeMachine()));
} finally {
  await Promise.all(subjects.map(({ client }) => client.close()));
  await Promise.all(subjects.map(({ peer }) => peer.close()));
  await rm(folder, { recursive: true });
}
