/** Compares records with the same objects in `lww`: the CPU time of calls in alternating windows, and the stored bytes. */
import { Command } from 'commander';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Bucket, Peer } from '../../src/index.ts';
import { Random } from '../../src/model/base/random.ts';
import { parseDotWriterId } from '../../src/model/vector/dot.ts';
import { eventually } from '../../test/tools/eventually.ts';
import { parsePositive } from '../../test/tools/parse-positive.ts';
import { readOwnCpuMs } from '../harness/cpu-time.ts';
import { describeMachine } from '../harness/machine-info.ts';
import { formatNumber, formatVerdict, median } from '../harness/stats.ts';
import { formatOrigin } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';

const FIELD_COUNTS = [10, 200];
const SMALL = 10_000;
const BATCH = 250;
const WINDOW_MS = 250;
const CALLERS = 64;
/** The compiler's threads count as CPU time, and they need this many calls to optimize a write. */
const WARM_UP_CALLS = 20_000;
const PREPARED_PATCHES = 1_000;
const WRITERS = 20;
const PATCHES = 1_000;
const MIN_SPEED_RATIO = 0.6;
const MAX_SIZE_RATIO = 2;
const CONFIG = {
  port: 0,
  cluster: 'records',
  log: { level: 'error' },
  buckets: { lww: { policy: 'lww' }, record: { policy: 'record' } },
} as const;
/** The writers share one process. They would take its pauses for a stall, and wait for each other. */
const WRITER_BUCKETS = {
  lww: { policy: 'lww', acks: 1, consistency: 'stale' },
  record: { policy: 'record', acks: 1, consistency: 'stale' },
} as const;

const options = new Command('npm run bench -- records')
  .description('Measures get, patch and the stored bytes of records, against the same objects in lww.')
  .option('--keys <n>', 'the keys of the large case; 1,000,000 need 10 GB of disk', parsePositive, 1_000_000)
  .option('--rounds <n>', 'windows for each call; the table shows the median', parsePositive, 7)
  .parse()
  .opts<{ keys: number; rounds: number }>();

type Fields = Record<string, number | string>;
type Call = (bucket: Bucket<Fields>, key: string, n: number) => Promise<unknown>;

const random = Random.fromNumber(1);
const toKey = (i: number): string => `product:${i}`;
/** Every second field is a number. */
const buildField = (i: number, n: number): Fields => ({ [`field${i}`]: i % 2 === 0 ? n : `text ${n}` });

function buildObject(fields: number): Fields {
  const properties = Array.from({ length: fields }, (_, i) => Object.entries(buildField(i, 1000 + i)));
  // V8 serializes a parsed object faster than one that was built field by field.
  return JSON.parse(JSON.stringify(Object.fromEntries(properties.flat()))) as Fields;
}

/** Returns the CPU time of one call, in microseconds. */
async function runWindow(bucket: Bucket<Fields>, keys: number, callers: number, call: Call): Promise<number> {
  const startedAt = readOwnCpuMs();
  const until = performance.now() + WINDOW_MS;
  let calls = 0;
  const runCaller = async (): Promise<void> => {
    while (performance.now() < until) {
      calls++;
      await call(bucket, toKey(random.integer(0, keys - 1)), calls);
    }
  };
  await Promise.all(Array.from({ length: callers }, runCaller));
  return (1000 * (readOwnCpuMs() - startedAt)) / calls;
}

async function warmUp(bucket: Bucket<Fields>, keys: number, call: Call): Promise<void> {
  for (let calls = 0; calls < WARM_UP_CALLS; calls += CALLERS) {
    const callOnce = (_: unknown, i: number) => call(bucket, toKey(random.integer(0, keys - 1)), calls + i);
    await Promise.all(Array.from({ length: CALLERS }, callOnce));
  }
}

async function measureCalls(peer: Peer, fields: number, keys: number): Promise<string[][]> {
  const object = buildObject(fields);
  const lww = peer.bucket<Fields>('lww');
  const record = peer.bucket<Fields>('record');
  for (let first = 0; first < keys; first += BATCH) {
    const changes = Array.from({ length: BATCH }, (_, i) => ({ key: toKey(first + i), value: object }));
    await Promise.all([lww.batch(changes), record.batch(changes)]);
  }
  const get: Call = (bucket, key) => bucket.get(key);
  const set: Call = (bucket, key) => bucket.set(key, object);
  // Like the object of `set`, they are built outside the windows.
  const patches = Array.from({ length: PREPARED_PATCHES }, (_, n) => buildField(n % fields, n));
  const patch: Call = (bucket, key, n) => bucket.patch(key, patches[n % PREPARED_PATCHES] as Fields);
  await warmUp(lww, keys, set);
  await warmUp(record, keys, patch);
  const cases = [
    ['patch, 1 caller', 1, set, patch],
    [`patch, ${CALLERS} callers`, CALLERS, set, patch],
    ['get', 1, get, get],
  ] as const;
  const rows: string[][] = [];
  for (const [name, callers, lwwCall, recordCall] of cases) {
    const lwwCosts: number[] = [];
    const recordCosts: number[] = [];
    for (let round = 0; round < options.rounds; round++) {
      lwwCosts.push(await runWindow(lww, keys, callers, lwwCall));
      recordCosts.push(await runWindow(record, keys, callers, recordCall));
    }
    const ratio = median(lwwCosts) / median(recordCosts);
    const costs = [median(lwwCosts), median(recordCosts)].map((cost) => formatNumber(cost));
    const verdict = formatVerdict(ratio >= MIN_SPEED_RATIO);
    rows.push([name, String(fields), formatNumber(keys), ...costs, ratio.toFixed(2), verdict]);
  }
  return rows;
}

async function measureStore(fields: number, keys: number): Promise<string[][]> {
  const dataDir = await mkdtemp(join(tmpdir(), 'rumeur-records-'));
  try {
    await using peer = await Peer.open({ ...CONFIG, dataDir });
    return await measureCalls(peer, fields, keys);
  } finally {
    await rm(dataDir, { recursive: true });
  }
}

/** Returns the bytes of the key and of all its stored values. */
async function readSize({ url }: Peer, bucket: string, key: string): Promise<number> {
  const response = await fetch(`${url}/size/${key}?bucket=${bucket}`);
  const { bytes } = (await response.json()) as { bytes: number };
  return bytes;
}

async function compareSizes(peer: Peer, label: string, fields: number): Promise<string[]> {
  const key = toKey(fields);
  const object = await peer.get(key, { bucket: 'record' });
  await peer.set(key, object ?? {}, { bucket: 'lww' });
  const lww = await readSize(peer, 'lww', key);
  const record = await readSize(peer, 'record', key);
  const ratio = record / lww;
  const sizes = [lww, record].map((bytes) => formatNumber(bytes));
  return [label, String(fields), ...sizes, ratio.toFixed(2), formatVerdict(ratio <= MAX_SIZE_RATIO)];
}

async function measureSizes(peers: readonly Peer[], fields: number): Promise<string[][]> {
  const first = peers[0] as Peer;
  const key = toKey(fields);
  const bucket = 'record';
  await first.set(key, buildObject(fields), { bucket });
  await first.whenSynced({ timeoutMs: 60_000 });
  const created = await compareSizes(first, 'after set', fields);
  const writerIds = new Set<string>();
  const runWriter = async (peer: Peer, position: number): Promise<void> => {
    for (let n = position; n < PATCHES; n += WRITERS) {
      const field = buildField(random.integer(0, fields - 1), 1000 + n);
      const { version } = await peer.patch(key, field, { bucket });
      writerIds.add(parseDotWriterId(version));
    }
  };
  await Promise.all(peers.map(runWriter));
  await eventually('a peer has written the merge', async () => {
    await first.whenSynced();
    // Until then, the version combines those of several writes.
    const entry = await first.entry(key, { bucket });
    return writerIds.has(parseDotWriterId(entry?.version ?? ''));
  });
  return [created, await compareSizes(first, `after ${PATCHES} patches by ${WRITERS} writers`, fields)];
}

const speedRows: string[][] = [];
for (const keys of new Set([SMALL, options.keys])) {
  for (const fields of FIELD_COUNTS) speedRows.push(...(await measureStore(fields, keys)));
}
const speedColumns = ['µs of CPU', 'fields', 'keys', 'lww (set, get)', 'record', 'speed ratio', 'target'];
console.log(formatAlignedTable(speedColumns, speedRows));

const peers: Peer[] = [];
try {
  for (let i = 0; i < WRITERS; i++) {
    const seeds = peers.slice(0, 1).map(({ port }) => port);
    const own = { name: `writer${i}`, storage: 'memory', peers: seeds, buckets: WRITER_BUCKETS } as const;
    peers.push(await Peer.open({ ...CONFIG, ...own }));
  }
  await Promise.all(peers.map((peer) => peer.whenSynced()));
  const sizeRows: string[][] = [];
  for (const fields of FIELD_COUNTS) sizeRows.push(...(await measureSizes(peers, fields)));
  console.log(formatAlignedTable(['stored bytes', 'fields', 'lww', 'record', 'ratio', 'target'], sizeRows));
} finally {
  await Promise.all(peers.map((peer) => peer.close()));
}
console.log(formatOrigin(describeMachine()));
