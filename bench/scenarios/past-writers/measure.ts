import { execFile } from 'node:child_process';
import { createServer } from 'node:http';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { setTimeout as sleep } from 'node:timers/promises';
import { Peer } from '../../../src/index.js';
import { Proxy } from '../../../test/tools/proxy.js';
import { readOwnCpuMs } from '../../harness/cpu-time.js';
import { median } from '../../harness/stats.js';
import { createHistory } from './create-history.js';

/** Measurements by label. */
export type HistoryMetrics = Record<string, number>;

interface SyncCost {
  readonly cpu: number;
  readonly bytes: number;
}

/** What `startup-time.ts` prints. */
interface StartupTime {
  readonly processMs: number;
  readonly openMs: number;
}

const COMMON = {
  log: { level: 'fatal' },
  gossip: { discovery: false, durableWatermarkIntervalMs: 200 },
} as const;
const POLL_MS = 20;
/** Longer than the interval of the announcements that follow a handshake. */
const ANNOUNCEMENT_WAIT_MS = 300;
const STATUS_SAMPLES = 9;

async function waitUntil(isDone: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await isDone())) await sleep(POLL_MS);
}

/**
 * Returns the CPU time that this process used during `run`, in milliseconds, and the bytes that passed
 * through the proxy.
 */
async function measure(proxy: Proxy, run: () => Promise<unknown>): Promise<SyncCost> {
  const cpu = readOwnCpuMs();
  const bytes = proxy.bytes;
  await run();
  return { cpu: readOwnCpuMs() - cpu, bytes: proxy.bytes - bytes };
}

async function readCursor(peer: Peer, since: string): Promise<string[]> {
  const cursors: string[] = [];
  for await (const item of peer.changes({ since })) {
    if (item.cursor !== undefined) cursors.push(item.cursor);
    if ('upToDate' in item) break;
  }
  return cursors;
}

/**
 * Measures the cost of reconnecting a restarted peer to the server, after each of the two has made one write.
 * The cost includes the announcements that follow the handshake.
 */
async function measureReconnects(
  server: Peer,
  proxy: Proxy,
  dataDir: string,
  rounds: number,
): Promise<HistoryMetrics> {
  const samples: SyncCost[] = [];
  const url = `127.0.0.1:${proxy.port}`;
  for (let round = 0; round <= rounds; round++) {
    const peer = await Peer.open({ ...COMMON, port: 0, dataDir });
    await Promise.all([server.set('there', round), peer.set('here', round)]);
    const sample = await measure(proxy, async () => {
      await peer.addPeer(url);
      await waitUntil(
        async () => (await peer.get('there')) === round && (await server.get('here')) === round,
      );
      await sleep(ANNOUNCEMENT_WAIT_MS);
    });
    if (round === 0) {
      // The initial sync is not a sample. It ends when the peer's feed reaches the server's cursor.
      const cursors = await readCursor(server, 'now');
      await readCursor(peer, cursors.at(-1) ?? '');
    } else {
      samples.push(sample);
    }
    await peer.removePeer(url);
    await peer.close();
  }
  return {
    'handshake of a returning peer, CPU ms of both sides': median(samples.map(({ cpu }) => cpu)),
    'handshake of a returning peer, bytes': median(samples.map(({ bytes }) => bytes)),
  };
}

async function measureNewcomer(proxy: Proxy): Promise<HistoryMetrics> {
  const { cpu, bytes } = await measure(proxy, async () => {
    const peers = [`127.0.0.1:${proxy.port}`];
    const peer = await Peer.open({ ...COMMON, server: createServer(), storage: 'memory', peers });
    await waitUntil(async () => {
      const firstValue = await peer.get('job0');
      if (firstValue === undefined) return false;
      const { inSync } = await peer.status();
      return inSync;
    });
    await peer.close();
  });
  return {
    'first sync of an empty peer, CPU ms of both sides': cpu,
    'first sync of an empty peer, bytes': bytes,
  };
}

async function measureStatus(peer: Peer): Promise<HistoryMetrics> {
  const samples: number[] = [];
  while (samples.length < STATUS_SAMPLES) {
    const before = readOwnCpuMs();
    const calls = 1000;
    for (let i = 0; i < calls; i++) JSON.stringify(await peer.status());
    const elapsedUs = (readOwnCpuMs() - before) * 1000;
    samples.push(elapsedUs / calls);
  }
  return { 'status, CPU us': median(samples), 'status, bytes': JSON.stringify(await peer.status()).length };
}

async function measureStart(dataDir: string, rounds: number): Promise<HistoryMetrics> {
  const samples: StartupTime[] = [];
  const program = fileURLToPath(new URL('startup-time.js', import.meta.url));
  for (let round = 0; round < rounds; round++) {
    const { stdout } = await promisify(execFile)(process.execPath, [program, dataDir]);
    samples.push(JSON.parse(stdout) as StartupTime);
  }
  return {
    'start-up, CPU ms of the process': median(samples.map(({ processMs }) => processMs)),
    'start-up, CPU ms of Peer.open alone': median(samples.map(({ openMs }) => openMs)),
  };
}

export interface HistorySizes {
  readonly writes: number;
  readonly rounds: number;
  readonly compact: boolean;
}

/**
 * Measures a peer whose data was written under `writers` different writer ids.
 * @param folder An empty directory.
 */
export async function measureHistory(
  folder: string,
  writers: number,
  sizes: HistorySizes,
): Promise<HistoryMetrics> {
  const dataDir = join(folder, 'server');
  await createHistory(dataDir, { writers, writes: sizes.writes, compact: sizes.compact });
  const server = await Peer.open({ ...COMMON, port: 0, dataDir });
  const proxy = await Proxy.to(server.port);
  const cursors = await readCursor(server, 'start');
  const figures = {
    'longest feed cursor, characters': Math.max(...cursors.map(({ length }) => length)),
    ...(await measureReconnects(server, proxy, join(folder, 'other'), sizes.rounds)),
    ...(await measureStatus(server)),
    ...(await measureNewcomer(proxy)),
  };
  await Promise.all([server.close(), proxy.close()]);
  return { ...figures, ...(await measureStart(dataDir, sizes.rounds)) };
}
