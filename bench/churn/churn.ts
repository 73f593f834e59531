import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { Peer } from '../../src/index.js';
import { newId } from '../../src/runtime/new-id.js';
import { openStore } from '../../src/storage/open-store.js';

export interface ChurnOptions {
  /** How often a key is set and deleted, over all keys. */
  readonly rounds: number;
  /** Of them: those after which the stores should have their size. */
  readonly warmUp: number;
  /** Keys that are set and deleted, all of them in one sweep. */
  readonly keys: number;
  /** Keys that stay, so that the stores are not empty. */
  readonly lasting: number;
  /** About the size of a value; 100 when it is not given. */
  readonly valueBytes?: number;
  readonly peers: number;
  /** Between two announcements of what is on the disk: so long, at least, tombstones stand. */
  readonly durableWatermarkIntervalMs: number;
  /** An empty directory. */
  readonly folder: string;
  readonly progress: (text: string) => void;
}

export interface ChurnReport {
  readonly seconds: number;
  /** Of each peer after the warm-up, and in the end. */
  readonly warm: readonly DiskUsage[];
  readonly end: readonly DiskUsage[];
  /** By how much what stands has grown since the warm-up, at all peers together: 0.1 is a tenth. */
  readonly growth: number;
}

/** Writers wait while so many times the keys are still remembered as deleted: that decides how large a file becomes. */
const MAX_UNCOLLECTED_SWEEPS = 10;
const CHECK_MS = 20;
/** Longest wait for any state; a system that needs more has failed. */
const TIMEOUT_MS = 120_000;
const PROGRESS_MS = 10_000;

/** Sets and deletes the same keys over and over at peers on real disks: what was deleted must leave nothing behind. */
export async function runChurn(options: ChurnOptions): Promise<ChurnReport> {
  const begin = performance.now();
  const sweeps = Math.ceil(options.rounds / options.keys);
  const warmSweeps = Math.ceil(options.warmUp / options.keys);
  const warm = await runPhase(options, 0, warmSweeps);
  const end = await runPhase(options, warmSweeps, sweeps);
  return {
    seconds: (performance.now() - begin) / 1000,
    warm,
    end,
    growth: getLiveBytes(end) / getLiveBytes(warm) - 1,
  };
}

/** Sweeps from one number to another, by peers that are opened before and closed after. @returns what their files then take */
async function runPhase(options: ChurnOptions, from: number, to: number): Promise<DiskUsage[]> {
  const peers: Peer[] = [];
  const dirs = Array.from({ length: options.peers }, (_, i) => join(options.folder, `peer${i + 1}`));
  try {
    for (const dataDir of dirs) peers.push(await openPeer(dataDir, peers, options));
    await waitUntil('all are linked', async () =>
      (await Promise.all(peers.map(async (peer) => (await countLinks(peer)) === peers.length - 1))).every(
        Boolean,
      ),
    );
    if (from === 0) await load(peers, options);
    let reportedAt = performance.now();
    for (let sweep = from; sweep < to; sweep++) {
      await sweepOnce(peers, sweep, options);
      if (performance.now() - reportedAt < PROGRESS_MS) continue;
      reportedAt = performance.now();
      options.progress(`${sweep * options.keys} of ${options.rounds} rounds`);
    }
    await waitUntil('nothing is left of them', async () =>
      (await Promise.all(peers.map((peer) => isCollected(peer, options)))).every(Boolean),
    );
  } finally {
    for (const peer of peers) await peer.close();
  }
  return Promise.all(dirs.map(measureDiskUsage));
}

function openPeer(
  dataDir: string,
  others: readonly Peer[],
  { durableWatermarkIntervalMs }: ChurnOptions,
): Promise<Peer> {
  return Peer.open({
    port: 0,
    peers: others.map(({ url }) => url),
    dataDir,
    gossip: { durableWatermarkIntervalMs, antiEntropyMs: [100, 1000] },
    log: { level: 'warn' },
  });
}

const buildValue = (n: number, { valueBytes = 100 }: ChurnOptions): { n: number; text: string } => ({
  n,
  text: `value ${n} `.padEnd(valueBytes, '.'),
});

const load = (peers: readonly Peer[], options: ChurnOptions): Promise<unknown> | undefined =>
  peers[0]?.setMany(
    Array.from({ length: options.lasting }, (_, i) => [`lasting-${i}`, buildValue(i, options)]),
  );

/** Every key once, at one peer. */
async function sweepOnce(peers: readonly Peer[], sweep: number, options: ChurnOptions): Promise<void> {
  const { keys } = options;
  const writer = peers[sweep % peers.length];
  if (!writer) return;
  const names = Array.from({ length: keys }, (_, i) => `key-${i}`);
  await writer.setMany(names.map((name) => [name, buildValue(sweep, options)]));
  await Promise.all(names.map((name) => writer.delete(name)));
  const isFew = async (): Promise<boolean> =>
    (
      await Promise.all(
        peers.map(async (peer) => (await getBucketStatus(peer)).tombstones < MAX_UNCOLLECTED_SWEEPS * keys),
      )
    ).every(Boolean);
  await waitUntil('tombstones go', isFew);
}

const getBucketStatus = async (peer: Peer): Promise<{ keys: number; tombstones: number }> => {
  const { keys = 0, tombstones = 0 } = (await peer.status()).buckets['default'] ?? {};
  return { keys, tombstones };
};

const countLinks = async (peer: Peer): Promise<number> =>
  (await peer.getPeers()).filter(({ state }) => state === 'connected').length;

async function isCollected(peer: Peer, { lasting }: ChurnOptions): Promise<boolean> {
  const { keys, tombstones } = await getBucketStatus(peer);
  return keys === lasting && tombstones === 0;
}

async function waitUntil(what: string, holds: () => Promise<boolean>): Promise<void> {
  const by = performance.now() + TIMEOUT_MS;
  while (!(await holds())) {
    if (performance.now() > by) throw new Error(`churn: not within ${TIMEOUT_MS} ms: ${what}`);
    await wait(CHECK_MS);
  }
}

const getLiveBytes = (uses: readonly DiskUsage[]): number =>
  uses.reduce((total, { live }) => total + live, 0);

/** What a store takes on the disk, bytes. */
export interface DiskUsage {
  /** All segments of its log. */
  readonly file: number;
  /** About what of them stands. */
  readonly live: number;
}

/** Of a peer that has been closed. */
export async function measureDiskUsage(directory: string): Promise<DiskUsage> {
  const store = await openStore({ directory, newId });
  try {
    const { fileBytes = 0, liveBytes = 0 } = store.sizes() ?? {};
    return { file: fileBytes, live: liveBytes };
  } finally {
    await store.close();
  }
}
