/** Compares the PostgreSQL connector with hand-written upserts, and measures its memory during a copy. */
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Command } from 'commander';
import pg from 'pg';
import { runConnector, type SinkBatch } from '../../../src/connectors/index.js';
import { PostgresSink } from '../../../src/connectors/sinks/postgres.js';
import { Peer } from '../../../src/index.js';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { Postgres } from '../../../test/tools/postgres.js';
import { BackgroundLoad, describeMachine } from '../../harness/machine-info.js';
import { formatAlignedTable } from '../../report/result-table.js';
import { formatNumber, formatSeries, formatVerdict, median, quantile } from '../../harness/stats.js';
import { buildKey, buildValue } from '../../harness/test-data.js';
import { buildUpsert, createTable, type UpsertRow, UPSERTS, type UpsertStyle } from './baseline.js';

/** The default batch size of a connector. */
const BATCH = 2000;
const COMMIT_TIMEOUT_MS = 60_000;
const MIB = 2 ** 20;
const IDLE_MS = 10;
const MEMORY_SAMPLES = 10;
const STYLES = Object.keys(UPSERTS) as UpsertStyle[];

const { keys, rounds, samples, memoryKeys, json } = new Command('npm run bench -- connectors')
  .description('Measures the rate, the idle delay and the memory of a connector. Needs PostgreSQL.')
  .option('--keys <n>', 'keys of about 100 bytes for the rate', parsePositive, 200_000)
  .option('--rounds <n>', 'rounds for the rate, after one to warm up', parsePositive, 3)
  .option('--samples <n>', 'single writes for the delay, after as many to warm up', parsePositive, 300)
  .option('--memory-keys <n>', 'keys for the memory', parsePositive, 1_000_000)
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<Record<'keys' | 'rounds' | 'samples' | 'memoryKeys', number> & { json?: true }>();

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

interface ConnectorRig {
  readonly peer: Peer;
  readonly client: pg.Client;
  readonly url: string;
}

/** Creates a bucket, and returns when it has `count` keys. `onRow` receives each key that was written. */
async function fill(peer: Peer, bucket: string, count: number, onRow?: (row: UpsertRow) => void) {
  await peer.createBucket(bucket);
  for (let first = 0; first < count; first += 1000) {
    const batch = Array.from(
      { length: Math.min(1000, count - first) },
      (_, i) => [buildKey('k', first + i), { ...buildValue(first + i) }] as const,
    );
    const results = await peer.setMany(batch, { bucket });
    batch.forEach(([key, value], i) => {
      const version = results[i]?.version ?? '';
      onRow?.({ bucket, key, value, version });
    });
  }
}

/** Reports the progress of a copy, because polling the table would compete for the CPU. */
class CountingSink extends PostgresSink {
  readonly #commits = new EventEmitter();
  #rows = 0;

  override async write(batch: SinkBatch): ReturnType<PostgresSink['write']> {
    const rejected = await super.write(batch);
    this.#rows += batch.records.length;
    this.#commits.emit('commit');
    return rejected;
  }

  async waitForRows(count: number): Promise<void> {
    while (this.#rows < count) {
      await once(this.#commits, 'commit', { signal: AbortSignal.timeout(COMMIT_TIMEOUT_MS) });
    }
  }
}

/** Runs a connector with the default settings while `measure` runs. */
async function withConnector<T>(
  { peer, url }: ConnectorRig,
  bucket: string,
  table: string,
  measure: (sink: CountingSink) => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const sink = new CountingSink({ type: 'postgres', url, table });
  const definition = { from: { bucket }, to: sink };
  const running = runConnector(peer, table, definition, {
    signal: stop.signal,
    onLog: (level, message) => {
      if (level !== 'info') console.error(message);
    },
  });
  try {
    return await measure(sink);
  } finally {
    stop.abort();
    await running;
  }
}

/** Runs `load` on an empty table, and checks that it has written `count` rows. */
async function withTable<T>({ client }: ConnectorRig, table: string, count: number, load: () => Promise<T>) {
  await createTable(client, table);
  await client.query('CHECKPOINT');
  const result = await load();
  const { rows } = await client.query<{ count: string }>(`SELECT count(*) FROM ${table}`);
  if (Number(rows[0]?.count) !== count) {
    throw new Error(`${table} has ${String(rows[0]?.count)} rows, not ${count}`);
  }
  await client.query(`DROP TABLE ${table}`);
  return result;
}

/** Returns rows per second. Only the connector's time includes a start and reads from the store. */
async function measureRates(rig: ConnectorRig): Promise<Record<UpsertStyle | 'connector', number[]>> {
  const rows: UpsertRow[] = [];
  await fill(rig.peer, 'rate', keys, (row) => rows.push(row));
  const rates: Record<UpsertStyle | 'connector', number[]> = {
    connector: [],
    values: [],
    unnest: [],
    json: [],
  };
  for (let round = 0; round <= rounds; round++) {
    for (const system of [...STYLES, 'connector'] as const) {
      const table = `${system}${round}`;
      const rate = await withTable(rig, table, keys, async () => {
        const begin = performance.now();
        const readRate = (): number => (1000 * keys) / (performance.now() - begin);
        if (system === 'connector') {
          return withConnector(rig, 'rate', table, (sink) => sink.waitForRows(keys).then(readRate));
        }
        for (let first = 0; first < keys; first += BATCH) {
          await rig.client.query(buildUpsert(system, table, rows.slice(first, first + BATCH)));
        }
        return readRate();
      });
      // Round 0 is the warm-up.
      if (round > 0) rates[system].push(rate);
      console.error(`round ${round}, ${system}: ${formatNumber(rate)} rows per second`);
    }
  }
  return rates;
}

/**
 * Returns milliseconds per write. The connector's time starts at the call of `set`, and ends when a trigger
 * reports the committed row. The direct upsert has no trigger.
 */
async function measureDelays(rig: ConnectorRig): Promise<Record<'connector' | 'direct', number[]>> {
  const { peer, client } = rig;
  await fill(peer, 'delay', 1);
  for (const table of ['direct', 'delay']) await createTable(client, table);
  return withConnector(rig, 'delay', 'delay', async (sink) => {
    await sink.waitForRows(1);
    await client.query(`LISTEN inserted;
      CREATE FUNCTION report() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NOTIFY inserted; RETURN NULL; END';
      CREATE TRIGGER report AFTER INSERT ON delay FOR EACH ROW EXECUTE FUNCTION report()`);
    const time = async (write: () => Promise<unknown>): Promise<number> => {
      await sleep(IDLE_MS);
      const begin = performance.now();
      await write();
      return performance.now() - begin;
    };
    const connector: number[] = [];
    const direct: number[] = [];
    for (let index = 1; index <= 2 * samples; index++) {
      const bucket = 'delay';
      const key = buildKey('k', index);
      const value = { ...buildValue(index) };
      const row = { bucket, key, value, version: String(index) };
      const writeDirectly = () => client.query(buildUpsert('values', 'direct', [row]));
      const writeThroughPeer = () =>
        Promise.all([once(client, 'notification'), peer.set(key, value, { bucket })]);
      direct.push(await time(writeDirectly));
      connector.push(await time(writeThroughPeer));
    }
    // The first half of the writes is the warm-up.
    return { connector: connector.slice(samples), direct: direct.slice(samples) };
  });
}

/** Returns the MiB of heap and buffers of the peer and the runner: before a copy, and after each tenth. */
async function measureMemory(rig: ConnectorRig): Promise<number[]> {
  await fill(rig.peer, 'memory', memoryKeys);
  const readRetained = (): number => {
    // Memory held by finalizers is freed only by a second collection.
    for (let i = 0; i < 2; i++) collectGarbage();
    const { heapUsed, external } = process.memoryUsage();
    return (heapUsed + external) / MIB;
  };
  const retained = [readRetained()];
  return withTable(rig, 'memory', memoryKeys, () =>
    withConnector(rig, 'memory', 'memory', async (sink) => {
      for (let part = 1; part <= MEMORY_SAMPLES; part++) {
        await sink.waitForRows((memoryKeys * part) / MEMORY_SAMPLES);
        retained.push(readRetained());
      }
      return retained;
    }),
  );
}

async function measureAll(url: string, dataDir: string) {
  await using peer = await Peer.open({ port: 0, dataDir, log: { level: 'error' } });
  const client = new pg.Client(url);
  await client.connect();
  try {
    const rig = { peer, client, url };
    console.error('idle delay');
    const delays = await measureDelays(rig);
    const rates = await measureRates(rig);
    console.error('memory');
    return { rates, delays, memoryMiB: await measureMemory(rig) };
  } finally {
    await client.end();
  }
}

const others = new BackgroundLoad();
const server = new Postgres({ fsync: 'on' });
const dataDir = mkdtempSync(join(tmpdir(), 'rumeur-bench-'));
const results = await server
  .start()
  .then(() => measureAll(server.url, dataDir))
  .finally(async () => {
    await server.stop();
    rmSync(dataDir, { recursive: true, force: true });
  });

const { rates, delays, memoryMiB } = results;
const machine = describeMachine();
if (json) {
  console.log(JSON.stringify({ machine, backgroundLoad: others.share(), ...results }, null, 2));
} else {
  const compare = (name: string, value: number, reference: number): string[] => [
    name,
    ...[value, reference, value / reference].map(formatNumber),
  ];
  const judge = (target: string, isMet: boolean): string => `${target}: ${formatVerdict(isMet)}`;
  const rate = median(rates.connector);
  const fastest = Math.max(...STYLES.map((style) => median(rates[style])));
  const delay = median(delays.connector);
  const direct = median(delays.direct);
  const rows = [
    [...compare('rows per second', rate, fastest), judge('at least 0.7', rate >= 0.7 * fastest)],
    [...compare('idle delay, p50 ms', delay, direct), judge('under 5', delay < 5 * direct)],
    [...compare('idle delay, p99 ms', quantile(delays.connector, 0.99), quantile(delays.direct, 0.99)), ''],
  ];
  console.log(`${machine.cores} cores of ${machine.cpu}, ${machine.system}, Node ${machine.node}\n`);
  console.log(formatAlignedTable(['figure', 'connector', 'hand-written', 'ratio', 'target'], rows));
  console.log(`\nRows per second over ${keys} keys:`);
  for (const [system, series] of Object.entries(rates)) {
    console.log(`  ${system}: ${formatSeries(series)}`);
  }
  console.log(`\nRetained MiB before a copy of ${memoryKeys} keys, and after each tenth:`);
  console.log(`  ${memoryMiB.map((size) => size.toFixed(1)).join(' ')}`);
  others.warn();
}
