import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { nanoid } from 'nanoid';
import { type ConfigInput, Peer } from '../../../src/index.js';
import type { BucketName, WriterId } from '../../../src/model/base/ids.js';
import { sealEntry } from '../../../src/model/entry.js';
import { formatTotal } from '../../../src/model/policies/counter-total.js';
import { createStamp } from '../../../src/model/timestamp.js';
import { openStore } from '../../../src/storage/open-store.js';

/** The live data, which both stores have. */
export interface LiveData {
  readonly keys: number;
  /** The number of `counter` buckets. Each has one counter, which every writer id has incremented. */
  readonly counters: number;
}

/** What only the aged store has been through. */
export interface History {
  readonly writers: number;
  /** How many of the newest writer ids have written the live values. */
  readonly authors: number;
  readonly replacements: number;
  readonly tokens: number;
  readonly deletedBuckets: number;
}

const BUCKETS = Array.from({ length: 10 }, (_, i) => `b${i}` as BucketName);
const STARTS = 150_000;
/** The writes of each writer id in each bucket that later writes have replaced. */
const SUPERSEDED_WRITES = 500;
const VALUE = JSON.stringify('v'.repeat(100));
const RETENTION_MS = 2000;
/** Long enough for every rule that reclaims records. */
const SETTLE_MS = 8 * RETENTION_MS;

export function buildConfig(dataDir: string, { counters }: LiveData): ConfigInput {
  const buckets = BUCKETS.map((name, i) => [name, { policy: i < counters ? 'counter' : 'lww' }] as const);
  return {
    port: 0,
    dataDir,
    ifCopied: 'moved',
    buckets: Object.fromEntries(buckets),
    security: { mode: 'required' },
    log: { level: 'fatal' },
  };
}

function buildSeedConfig(directory: string, data: LiveData): ConfigInput {
  const gossip = { evictAfterMs: RETENTION_MS, durableWatermarkIntervalMs: 100 };
  return { ...buildConfig(directory, data), name: 'seed', durability: 'buffered', gossip };
}

/** Creates the data directory of a secure peer without data, so that each replacement joins quickly. */
export async function createEmptyStore(directory: string, data: LiveData, history?: History): Promise<void> {
  const config = buildSeedConfig(directory, data);
  const founder = await Peer.open(config);
  if (history) await replayChurn(founder, { ...config, dataDir: `${directory}-replaced` }, history);
  await founder.close();
}

/** Adds the live data. Without a history, one writer id has written everything. */
export async function fillStore(directory: string, data: LiveData, history?: History): Promise<void> {
  await addLiveData(directory, data, history ?? { writers: 1, authors: 1 });
  const peer = await Peer.open(buildSeedConfig(directory, data));
  if (history) await collectTombstones(peer, data);
  await sleep(RETENTION_MS);
  await peer.close();
  const opened = await openStore({ directory, newId: nanoid, ifCopied: 'moved' });
  const store = await opened.begin();
  await store.compact();
  await store.close();
}

async function replayChurn(
  seed: Peer,
  config: ConfigInput & { dataDir: string },
  history: History,
): Promise<void> {
  for (let n = 0; n < history.replacements; n++) {
    const peer = await Peer.open({ ...config, name: `pod-${n}` });
    const { invitation } = await seed.invite();
    await peer.join(invitation);
    await peer.whenSynced();
    await peer.close();
    await seed.removePeer(peer.id, { evict: true });
    await rm(config.dataDir, { recursive: true });
  }
  for (let n = 0; n < history.tokens; n++) {
    await seed.createToken(`login-${n}`, { grants: ['read *:*'], ttlMs: RETENTION_MS });
  }
  for (let n = 0; n < history.deletedBuckets; n++) {
    const bucket = `tenant-${n}`;
    await seed.createBucket(bucket);
    await seed.set('key', n, { bucket });
    await seed.deleteBucket(bucket);
  }
  await sleep(SETTLE_MS);
}

/** Gives each bucket a GC watermark that names every past writer. */
async function collectTombstones(peer: Peer, { counters }: LiveData): Promise<void> {
  for (const [i, bucket] of BUCKETS.entries()) {
    if (i < counters) await peer.incr('deleted', 1, { bucket });
    else await peer.set('deleted', 1, { bucket });
    await peer.delete('deleted', { bucket });
  }
  for (;;) {
    const { buckets } = await peer.status();
    if (Object.values(buckets).every(({ tombstones }) => tombstones === 0)) return;
    await sleep(RETENTION_MS);
  }
}

/** Commits the live data directly to the store, spread evenly over its authors. */
async function addLiveData(
  directory: string,
  data: LiveData,
  { writers, authors }: Pick<History, 'writers' | 'authors'>,
): Promise<void> {
  const opened = await openStore({ directory, newId: nanoid, ifCopied: 'moved' });
  const store = await opened.begin();
  const writerIds = Array.from({ length: writers }, () => nanoid<WriterId>());
  const total = formatTotal({ total: Math.round(STARTS / writers), base: 0, takenOver: [] });
  const keysPerBucket = Math.round(data.keys / (BUCKETS.length - data.counters));
  for (const [i, bucket] of BUCKETS.entries()) {
    const isCounter = i < data.counters;
    const length = isCounter ? writers : keysPerBucket;
    const begunAt = Date.now() - length;
    const lastSeqs = new Map(writerIds.map((writerId) => [writerId, SUPERSEDED_WRITES]));
    const liveIds = isCounter ? writerIds : writerIds.slice(-authors);
    const entries = Array.from({ length }, (_, n) => {
      const writerId = liveIds[Math.floor((n * liveIds.length) / length)] as WriterId;
      const seq = (lastSeqs.get(writerId) as number) + 1;
      lastSeqs.set(writerId, seq);
      const content = isCounter ? { key: 'hits', value: total } : { key: `key-${n}`, value: VALUE };
      return sealEntry({ ...content, writerId, seq, stamp: createStamp(begunAt + n) });
    });
    const puts = isCounter
      ? [{ bucket, key: 'hits', before: [], after: entries }]
      : entries.map((entry) => ({ bucket, key: entry.key, before: [], after: [entry] }));
    const vectors = Array.from(lastSeqs, ([writerId, seq]) => ({ bucket, writerId, intervals: [1, seq] }));
    store.commit({ puts, vectors, gcWatermarks: [], dropped: [], members: [] });
    await store.committed();
  }
  await store.close();
}
