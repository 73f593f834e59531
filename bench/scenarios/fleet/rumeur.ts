import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../../test/tools/eventually.ts';
import { type FleetPeer, PeerFleet } from '../../../test/tools/peer-fleet.ts';
import { median, sum } from '../../harness/stats.ts';
import { type FleetFigures, toIdleFigures } from './figures.ts';
import { measureIdle, measureUsage, readCpuMs, readResidentMiB } from './process-usage.ts';

/** V8 collects garbage for about 30 s after a start, so the last two windows are free of that work. */
const IDLE_WINDOWS = 5;
const WRITES = 60;
const WRITE_INTERVAL_MS = 500;
/** The first writes are slow, because the watches start cold in all processes at once. */
const SPREAD_WRITES = 21;
const SPREAD_PREFIX = 'spread-';
const WARM_UP_KEY = `${SPREAD_PREFIX}warm-up`;
const TIMEOUT_MS = 60_000;
const STARTS_PER_PROGRESS_LINE = 10;

export async function measureRumeur(size: number, progress: (text: string) => void): Promise<FleetFigures> {
  const fleet = await PeerFleet.configure({ size });
  try {
    await fleet.startMissing((count) => {
      if (count % STARTS_PER_PROGRESS_LINE === 0) progress(`${count} peers run`);
    });
    return await measurePeers(fleet.peers, progress);
  } finally {
    await fleet.close();
  }
}

async function measurePeers(
  peers: readonly FleetPeer[],
  progress: (text: string) => void,
): Promise<FleetFigures> {
  const pids = peers.flatMap((peer) => peer.process.pid ?? []);
  const startCpuMs = readCpuMs(pids);
  await peers.at(-1)?.db.set('first', 1);
  for (const { name, db } of peers) {
    await eventually(`${name} has the first write`, () => db.has('first'), { withinMs: TIMEOUT_MS });
  }
  const idle = await measureIdle(pids, IDLE_WINDOWS, progress);
  const residentMiB = readResidentMiB(pids);

  progress(`${WRITES} writes`);
  const busy = await measureUsage(pids, () => writeInTurns(peers));
  const backgroundCpuMs = (idle.cpuMs * busy.elapsedMs) / idle.elapsedMs;
  return {
    startCpuMs,
    ...toIdleFigures(idle),
    residentMiB,
    writeCpuMs: (busy.cpuMs - backgroundCpuMs) / WRITES,
    links: sum(await Promise.all(peers.map(countLinks))) / peers.length,
    spreadMs: await measureSpread(peers),
  };
}

async function writeInTurns(peers: readonly FleetPeer[]): Promise<void> {
  for (let i = 0; i < WRITES; i++) {
    const { db } = peers[i % peers.length] as FleetPeer;
    await Promise.all([db.set(`key-${i}`, i, { acks: 1 }), sleep(WRITE_INTERVAL_MS)]);
  }
}

async function countLinks({ db }: FleetPeer): Promise<number> {
  const rows = await db.getPeers();
  return rows.filter(({ state }) => state === 'connected').length;
}

/** Returns the median time from a call of `set` until a watcher at every peer has the write. */
async function measureSpread(peers: readonly FleetPeer[]): Promise<number> {
  // Writes may arrive in any order, so each key has its own arrival times.
  const arrivals = new Map<string, Map<FleetPeer, number>>();
  const getArrivals = (key: string): Map<FleetPeer, number> =>
    arrivals.getOrInsertComputed(key, () => new Map());
  // The watches end when the fleet closes its clients. One that fails earlier causes a timeout below.
  void Promise.allSettled(
    peers.map(async (peer) => {
      for await (const { key } of peer.db.watch({ prefix: SPREAD_PREFIX })) {
        getArrivals(key).set(peer, performance.now());
      }
    }),
  );
  const isEveryWatchActive = async (): Promise<boolean> => {
    await peers[0]?.db.set(WARM_UP_KEY, 1);
    await sleep(WRITE_INTERVAL_MS);
    return getArrivals(WARM_UP_KEY).size === peers.length;
  };
  await eventually('every watch is active', isEveryWatchActive, { withinMs: TIMEOUT_MS });

  const times: number[] = [];
  for (let i = 0; i < SPREAD_WRITES; i++) {
    const key = `${SPREAD_PREFIX}${i}`;
    const { db } = peers[Math.floor((i * peers.length) / SPREAD_WRITES)] as FleetPeer;
    await sleep(WRITE_INTERVAL_MS);
    const begin = performance.now();
    await db.set(key, i, { acks: 1 });
    const hasArrived = (): boolean => getArrivals(key).size === peers.length;
    await eventually(`every peer has ${key}`, hasArrived, { withinMs: TIMEOUT_MS });
    times.push(Math.max(...getArrivals(key).values()) - begin);
  }
  return median(times);
}
