/** Clients with a cache. They read only with `get`, because a scan or a watch would invalidate their entries. */
import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_CACHE_AGE_MS } from '../../../../src/client/cache/prefix-cache.ts';
import { connect } from '../../../../src/client/connect.ts';
import type { Database } from '../../../../src/index.ts';
import { Choices } from '../choices.ts';
import { toValueState } from '../model.ts';
import { describeError } from '../recorder.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { type ClusterContents, type ClusterWorkload, UNMODELLED_PREFIX } from './workload.ts';

export const CACHED_POLICIES = ['lww', 'leader'] as const;
export const CACHED_PREFIX = `${UNMODELLED_PREFIX}cached/`;
/** Each batch writes one rising number to both keys. Their order is reversed, so that a view must sort them. */
export const BATCH_KEYS = [`${CACHED_PREFIX}{pair}b`, `${CACHED_PREFIX}{pair}a`] as const;
const DELETABLE_KEY = `${CACHED_PREFIX}deletable`;
const KINDS = ['one-url', 'cluster-client'] as const;
/** With the usual patience of a checkpoint, the age of an entry could hide a missing invalidation. */
const MAX_STALE_MS = MAX_CACHE_AGE_MS / 3;
/** This keeps the load light, and gives the next write a later timestamp. */
const PAUSE_MS = 30;

interface CachedClient extends PooledClient<Database> {
  readonly listedPeers: readonly OperatedPeer[];
  readonly buckets: readonly LiveBucket[];
  /** The number that the client has last read or written, by bucket and key. */
  readonly lastSeen: Map<string, number>;
  /** The warnings about caches that have stopped permanently. */
  readonly stops: readonly string[];
}

async function connectCached(
  deployment: Deployment,
  kind: (typeof KINDS)[number],
  choose: Choices,
): Promise<CachedClient> {
  const { recorder, permanentPeers, clients } = deployment;
  const peer = choose.one(permanentPeers);
  const listedPeers = kind === 'one-url' ? [peer] : permanentPeers;
  const name = kind === 'one-url' ? `cached-${kind}@${peer.name}` : `cached-${kind}`;
  const buckets = deployment.listBuckets(CACHED_POLICIES);
  const stops: string[] = [];
  const onWarning = (warning: Error): void => {
    recorder.log(`${name} warns: ${describeError(warning)}`);
    if (warning.message.startsWith('cannot cache')) stops.push(warning.message);
  };
  const cache = buckets.map((bucket) => ({ bucket: bucket.name, prefix: CACHED_PREFIX }));
  const options = { cache, token: clients.token, onWarning };
  const endpoints = listedPeers.map(({ url }) => url);
  // With round-robin, a read often reaches another peer than the feed does.
  const connecting =
    kind === 'one-url'
      ? connect(peer.url, options)
      : connect({ endpoints, balance: 'round-robin', ...options });
  return { name, kind, db: await connecting, listedPeers, buckets, lastSeen: new Map(), stops };
}

const listLiveBuckets = ({ buckets }: CachedClient): LiveBucket[] =>
  buckets.filter((each) => !each.isDeleted);

const countHits = (db: Database): number => db.cacheStats().reduce((sum, { hits }) => sum + hits, 0);

/** These reads also fill the cache, so each write of the next step needs an invalidation. */
async function findStaleReads(client: CachedClient, contents: ClusterContents): Promise<string[]> {
  const violations: string[] = [];
  for (const { name: bucket } of listLiveBuckets(client)) {
    for (const key of [...BATCH_KEYS, DELETABLE_KEY]) {
      const state = toValueState(await client.db.get(key, { bucket }));
      const expected = contents.get(bucket)?.get(key);
      if (state === expected) continue;
      violations.push(
        `stale cache: ${client.name} ${bucket} ${key} is ${String(state)} instead of ${String(expected)}`,
      );
    }
  }
  return violations;
}

/** @throws until the client reaches each bucket again */
async function findUnusedCache(client: CachedClient): Promise<string[]> {
  const { db, name } = client;
  const hitsBefore = countHits(db);
  for (const { name: bucket, policy } of listLiveBuckets(client)) {
    await db.get('probe', policy === 'leader' ? { bucket, consistency: 'linearizable' } : { bucket });
    const isActive = db.cacheStats().some((stats) => stats.bucket === bucket && stats.isActive);
    if (!isActive) return [`unused cache: ${name} has no feed of ${bucket}`];
    await db.get(DELETABLE_KEY, { bucket });
  }
  return countHits(db) > hitsBefore ? [] : [`unused cache: ${name} has no hits`];
}

export class CacheWorkload implements ClusterWorkload {
  readonly ownChoices: Choices;
  readonly #deployment: Deployment;
  readonly #clients = new Map<string, CachedClient>();
  #lastNumber = 0;
  #staleSince: number | undefined;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.ownChoices = new Choices(deployment.plan.seed);
  }

  /** Omits a client whose peers have all been removed. */
  #listClients(): CachedClient[] {
    const { peers } = this.#deployment;
    return [...this.#clients.values()].filter(({ listedPeers }) =>
      listedPeers.some((peer) => peers.includes(peer)),
    );
  }

  async work(choose: Choices): Promise<void> {
    const clients = this.#listClients();
    const writer = choose.oneIfAny(clients);
    if (!writer) return;
    const bucket = choose.one(listLiveBuckets(writer));
    if (choose.chance(0.7)) await this.#writeBatch(writer, bucket);
    else await this.#setOrDelete(writer, bucket, choose);
    await Promise.all(clients.map((client) => this.#read(client, bucket, choose.one(BATCH_KEYS))));
    await sleep(PAUSE_MS);
  }

  async #writeBatch(client: CachedClient, bucket: LiveBucket): Promise<void> {
    this.#lastNumber++;
    const value = this.#lastNumber;
    const changes = BATCH_KEYS.map((key) => ({ key, value }));
    const send = () => client.db.batch(changes, { bucket: bucket.name });
    const target = { feature: 'cache', client, bucket };
    const { status } = await this.#deployment.call(target, `${BATCH_KEYS.join(' ')} batch ${value}`, send);
    if (status !== 'acknowledged') return;
    for (const key of BATCH_KEYS) client.lastSeen.set(`${bucket.name} ${key}`, value);
  }

  async #setOrDelete(client: CachedClient, bucket: LiveBucket, choose: Choices): Promise<void> {
    const store = client.db.bucket(bucket.name);
    const target = { feature: 'cache', client, bucket };
    const key = DELETABLE_KEY;
    const value = this.#lastNumber;
    if (choose.chance(0.5)) await this.#deployment.call(target, `${key} delete`, () => store.delete(key));
    else await this.#deployment.call(target, `${key} set ${value}`, () => store.set(key, value));
  }

  async #read(client: CachedClient, bucket: LiveBucket, key: string): Promise<void> {
    const { recorder } = this.#deployment;
    const send = () => client.db.get<number>(key, { bucket: bucket.name });
    const outcome = await this.#deployment.call({ feature: 'cache', client, bucket }, `${key} get`, send);
    // During a fault, a client may give up writes that it has seen, and an earlier write may take effect late.
    if (outcome.status !== 'acknowledged' || !recorder.isHealthy || bucket.isDeleted) return;
    const row = `${bucket.name} ${key}`;
    const value = outcome.value ?? 0;
    const lastSeen = client.lastSeen.get(row) ?? 0;
    if (value < lastSeen) {
      recorder.fail(`wrong cached read: ${client.name} ${row} is ${value} after ${lastSeen}`);
    }
    client.lastSeen.set(row, value);
  }

  async findViolations(contents: ClusterContents): Promise<string[]> {
    // A client must pass before it is replaced.
    const staleReads = await Promise.all(
      this.#listClients().map((client) => findStaleReads(client, contents)),
    );
    const violations = staleReads.flat();
    if (violations.length > 0) return this.#limitPatience(violations);
    this.#staleSince = undefined;
    for (const kind of KINDS) {
      const client = await this.#connectIfOutdated(kind);
      violations.push(...(await findStaleReads(client, contents)));
      violations.push(...(await findUnusedCache(client)));
    }
    return violations;
  }

  /** Returns the violations for which the checkpoint may still wait, and records the others. */
  #limitPatience(violations: string[]): string[] {
    this.#staleSince ??= Date.now();
    if (Date.now() - this.#staleSince < MAX_STALE_MS) return violations;
    for (const violation of violations) this.#deployment.recorder.fail(violation);
    return [];
  }

  /** A client stays until it has lost its peers, or lacks the cache of a bucket. */
  async #connectIfOutdated(kind: (typeof KINDS)[number]): Promise<CachedClient> {
    const former = this.#listClients().find((client) => client.kind === kind);
    const buckets = this.#deployment.listBuckets(CACHED_POLICIES);
    if (former?.stops.length === 0 && buckets.every((bucket) => former.buckets.includes(bucket))) {
      return former;
    }
    const client = await connectCached(this.#deployment, kind, this.ownChoices);
    await this.#clients.get(kind)?.db.close();
    this.#clients.set(kind, client);
    return client;
  }

  settle(contents: ClusterContents): void {
    for (const { buckets, lastSeen } of this.#clients.values()) {
      for (const { name } of buckets) {
        for (const key of BATCH_KEYS) {
          lastSeen.set(`${name} ${key}`, Number(contents.get(name)?.get(key) ?? 0));
        }
      }
    }
  }

  async stop(): Promise<void> {
    for (const { db } of this.#clients.values()) await db.close();
    this.#clients.clear();
  }
}
