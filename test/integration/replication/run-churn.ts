import { join } from 'node:path';
import { Peer } from '../../../src/index.js';
import { newId } from '../../../src/runtime/new-id.js';
import { openStore } from '../../../src/storage/open-store.js';
import { eventually } from '../../tools/eventually.js';

export interface ChurnOptions {
  /** The total number of set-and-delete cycles, over all keys. */
  readonly rounds: number;
  /** The number of cycles after which the store size should be stable. */
  readonly warmUp: number;
  /** The number of keys in a sweep. A sweep sets and deletes each of these keys once. */
  readonly keys: number;
  /** The number of keys that are never deleted, so that the stores are never empty. */
  readonly lasting: number;
  /** The approximate size of a value, in bytes. Default 100. */
  readonly valueBytes?: number;
  readonly peers: number;
  /**
   * How often each peer announces which writes it has on disk. Garbage collection of a tombstone has to wait
   * for these announcements.
   */
  readonly durableWatermarkIntervalMs: number;
  /** An empty directory. */
  readonly folder: string;
}

export interface ChurnReport {
  /** The disk usage of each peer after the warm-up and at the end. */
  readonly warm: readonly DiskUsage[];
  readonly end: readonly DiskUsage[];
  /** How much the live data of all peers has grown since the warm-up, as a fraction. 0.1 means 10%. */
  readonly growth: number;
}

/**
 * The limit on tombstones that await garbage collection, measured in sweeps. A sweep creates one tombstone
 * per key. Writing pauses at this limit, which keeps the file size bounded.
 */
const MAX_UNCOLLECTED_SWEEPS = 10;
const CHECK_MS = 20;
/** The timeout of every wait. Exceeding it fails the run. */
const TIMEOUT_MS = 120_000;
const PROGRESS_MS = 10_000;

/** Repeatedly sets and deletes the same keys on disk-backed peers, to check that deletes free their space. */
export async function runChurn(options: ChurnOptions): Promise<ChurnReport> {
  const sweeps = Math.ceil(options.rounds / options.keys);
  const warmSweeps = Math.ceil(options.warmUp / options.keys);
  const warm = await runPhase(options, 0, warmSweeps);
  const end = await runPhase(options, warmSweeps, sweeps);
  return {
    warm,
    end,
    growth: getLiveBytes(end) / getLiveBytes(warm) - 1,
  };
}

/**
 * Opens the peers, runs the sweeps numbered `from` to `to`, closes the peers and returns their disk usage. A
 * sweep sets and deletes each key once.
 */
async function runPhase(options: ChurnOptions, from: number, to: number): Promise<DiskUsage[]> {
  const peers: Peer[] = [];
  const dirs = Array.from({ length: options.peers }, (_, i) => join(options.folder, `peer${i + 1}`));
  try {
    for (const dataDir of dirs) peers.push(await openPeer(dataDir, peers, options));
    const isLinked = async (peer: Peer): Promise<boolean> => (await countLinks(peer)) === peers.length - 1;
    await waitForAll('all peers are linked', peers, isLinked);
    if (from === 0) await load(peers, options);
    let reportedAt = performance.now();
    for (let sweep = from; sweep < to; sweep++) {
      await sweepOnce(peers, sweep, options);
      if (performance.now() - reportedAt < PROGRESS_MS) continue;
      reportedAt = performance.now();
    }
    await waitForAll('all tombstones are collected', peers, (peer) => isCollected(peer, options));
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

/** Runs one sweep: a single peer sets every key and then deletes every key. */
async function sweepOnce(peers: readonly Peer[], sweep: number, options: ChurnOptions): Promise<void> {
  const { keys } = options;
  const writer = peers[sweep % peers.length];
  if (!writer) return;
  const names = Array.from({ length: keys }, (_, i) => `key-${i}`);
  await writer.setMany(names.map((name) => [name, buildValue(sweep, options)]));
  await Promise.all(names.map((name) => writer.delete(name)));
  await waitForAll('tombstones are below the limit', peers, async (peer) => {
    const { tombstones } = await getBucketStatus(peer);
    return tombstones < MAX_UNCOLLECTED_SWEEPS * keys;
  });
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

async function waitForAll(
  what: string,
  peers: readonly Peer[],
  condition: (peer: Peer) => Promise<boolean>,
): Promise<void> {
  const holdsForAll = async (): Promise<boolean> => {
    const results = await Promise.all(peers.map(condition));
    return results.every(Boolean);
  };
  await eventually(what, holdsForAll, { withinMs: TIMEOUT_MS, everyMs: CHECK_MS });
}

const getLiveBytes = (usages: readonly DiskUsage[]): number =>
  usages.reduce((total, { live }) => total + live, 0);

/** The disk usage of a store, in bytes. */
interface DiskUsage {
  /** The total size of the store's log segments. */
  readonly file: number;
  /** The approximate size of the live data. */
  readonly live: number;
}

/** Measures the store of a closed peer. */
async function measureDiskUsage(directory: string): Promise<DiskUsage> {
  const store = await openStore({ directory, newId });
  try {
    const { fileBytes = 0, liveBytes = 0 } = store.sizes() ?? {};
    return { file: fileBytes, live: liveBytes };
  } finally {
    await store.close();
  }
}
