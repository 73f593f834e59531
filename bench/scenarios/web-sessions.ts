/** Compares session reads through `RumeurStore` with reads through connect-redis. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Command } from 'commander';
import { RedisStore } from 'connect-redis';
import type { SessionData, Store } from 'express-session';
import { createClient } from 'redis';
import { connect } from '../../src/client/connect.js';
import { Peer } from '../../src/index.js';
import { RumeurStore } from '../../src/integrations/express-session.js';
import { parsePositive } from '../../test/tools/parse-positive.js';
import { Cluster } from '../../test/tools/test-peer.js';
import { requireProgram } from '../../test/tools/programs.js';
import { BackgroundLoad, describeMachine } from '../harness/machine-info.js';
import { formatAlignedTable } from '../report/result-table.js';
import { createRedisGroup } from '../systems/servers/redis.js';
import { formatSummary, formatVerdict, summarize } from '../harness/stats.js';

const SYSTEMS = ['embedded', 'remote', 'redis'] as const;
type System = (typeof SYSTEMS)[number];
const MAX_IN_FLIGHT = 64;
const IN_FLIGHT = [1, MAX_IN_FLIGHT];
/** As in express-session. */
const ID_BYTES = 24;
const MAX_AGE_MS = 3_600_000;
const FILL_BATCH = 200;
/** The goal for embedded reads, as a multiple of connect-redis. */
const MIN_RATIO = 5;

const { rounds, durationMs, sessions, json } = new Command('npm run bench -- sessions')
  .description('Compares session reads with connect-redis. Needs redis-server.')
  .option('--rounds <n>', 'rounds, in alternating order', parsePositive, 5)
  .option('--duration-ms <n>', 'duration of each measurement', parsePositive, 700)
  .option('--sessions <n>', 'stored sessions, which are read in turn', parsePositive, 10_000)
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<Record<'rounds' | 'durationMs' | 'sessions', number> & { json?: true }>();

const IDS = Array.from({ length: sessions }, () => randomBytes(ID_BYTES).toString('base64url'));

async function fill(store: Store): Promise<void> {
  const set = promisify(store.set.bind(store));
  const createWebSession = (id: string) => ({
    cookie: {
      originalMaxAge: MAX_AGE_MS,
      expires: new Date(Date.now() + MAX_AGE_MS),
      httpOnly: true,
      path: '/',
    },
    user: { id: 7, name: 'Ada Lovelace', roles: ['editor'] },
    csrfToken: id,
  });
  for (let i = 0; i < IDS.length; i += FILL_BATCH) {
    const batch = IDS.slice(i, i + FILL_BATCH);
    await Promise.all(batch.map((id) => set(id, createWebSession(id) as unknown as SessionData)));
  }
}

/** Returns reads per second. */
async function measure(store: Store, inFlight: number): Promise<number> {
  const start = performance.now();
  let reads = 0;
  const readUntilEnd = (resolve: () => void, reject: (error: unknown) => void): void => {
    const read = (): void => {
      const id = IDS[reads % IDS.length] as string;
      reads++;
      store.get(id, (error, webSession) => {
        if (!webSession) reject(error ?? new Error('a session is missing'));
        else if (performance.now() - start < durationMs) read();
        else resolve();
      });
    };
    read();
  };
  await Promise.all(Array.from({ length: inFlight }, () => new Promise<void>(readUntilEnd)));
  return (1000 * reads) / (performance.now() - start);
}

async function compare(stores: Record<System, Store>) {
  const order = [...SYSTEMS];
  for (const system of order) {
    await fill(stores[system]);
    // Warm up the compiler and the caches.
    await measure(stores[system], MAX_IN_FLIGHT);
  }
  const series = IN_FLIGHT.map((inFlight) => {
    const rates: Record<System, number[]> = { embedded: [], remote: [], redis: [] };
    return { inFlight, rates };
  });
  for (let round = 0; round < rounds; round++) {
    for (const { inFlight, rates } of series) {
      for (const system of order) rates[system].push(await measure(stores[system], inFlight));
    }
    order.reverse();
  }
  return series.flatMap(({ inFlight, rates }) =>
    SYSTEMS.map((system) => ({
      system,
      inFlight,
      readsPerSecond: summarize(rates[system]),
      ratio: summarize(rates[system].map((rate, round) => rate / (rates.redis[round] ?? NaN))),
    })),
  );
}

async function run(folder: string) {
  const redisServers = createRedisGroup(requireProgram('redis-server'), folder);
  const cluster = new Cluster(folder);
  const clients: { close(): Promise<void> }[] = [];
  const track = <T extends (typeof clients)[number]>(client: T): T => {
    clients.push(client);
    return client;
  };
  try {
    const config = { port: 0, log: { level: 'silent' } } as const;
    const { port } = await redisServers.start(0);
    const redis = track(await createClient({ url: `redis://127.0.0.1:${port}` }).connect());
    const { url } = await cluster.start('remote', config);
    const remote = track(await connect(url));
    const embedded = track(await Peer.open({ ...config, dataDir: join(folder, 'embedded') }));
    return await compare({
      embedded: new RumeurStore(embedded),
      remote: new RumeurStore(remote),
      redis: new RedisStore({ client: redis }),
    });
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await Promise.all([redisServers.close(), cluster.stop()]);
  }
}

const others = new BackgroundLoad();
const folder = await mkdtemp(join(tmpdir(), 'rumeur-bench-'));
const results = await run(folder).finally(() => rm(folder, { recursive: true, force: true }));
const machine = describeMachine();
if (json) {
  console.log(JSON.stringify({ machine, backgroundLoad: others.share(), results }, null, 2));
} else {
  const cells = results.map(({ system, inFlight, readsPerSecond, ratio }) => [
    system === 'redis' ? 'connect-redis' : `Rumeur, ${system}`,
    String(inFlight),
    formatSummary(readsPerSecond),
    formatSummary(ratio),
    system === 'embedded' ? `at least ${MIN_RATIO} x: ${formatVerdict(ratio.median >= MIN_RATIO)}` : '',
  ]);
  console.log(`${machine.cores} cores of ${machine.cpu}, ${machine.system}, Node ${machine.node}\n`);
  console.log(formatAlignedTable(['store', 'in flight', 'reads/s', 'x connect-redis', 'goal'], cells));
  others.warn();
}
