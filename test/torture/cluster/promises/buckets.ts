/** Which calls each side of a fault serves and refuses, and the column "At one peer" of docs/consistency.md. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Bucket } from '../../../../src/index.ts';
import { hasHolder, hasQuorum } from '../availability.ts';
import type { PlannedBucket } from '../plan.ts';
import {
  assertRefused,
  assertSoon,
  checkAtEachSite,
  type FaultCheck,
  listReachable,
  type PlacedBucket,
  type Site,
  type Split,
} from './split.ts';

/** The leader has confirmed a write to a follower or to its client, but the fault has kept it from the follower. */
const BEHIND = ['CATCHING_UP', 'SESSION_BEHIND'] as const;
const UNAVAILABLE = [...BEHIND, 'BUCKET_UNAVAILABLE', 'NOT_LEADER', 'OUTCOME_UNKNOWN', 'TIMEOUT'] as const;
const TTL_MS = 2000;
const LONG_TTL_MS = 3_600_000;

/** Leaves a value at `key`. Further keys begin with `key`, whose hash tag keeps them in its shard. */
type PolicyTest = (store: Bucket, key: string) => Promise<void>;

const testValues: PolicyTest = async (store, key) => {
  const first = await store.set(key, 'first', { ifVersion: null, idempotencyKey: key });
  await store.set(key, 'second', { ifVersion: first.version });
  await assertRefused(store.set(key, 'stale', { ifVersion: first.version }), 'PRECONDITION_FAILED');
  const retry = await store.set(key, 'first', { ifVersion: null, idempotencyKey: key });
  assert.equal(retry.version, first.version);
  const changes = [
    { key: `${key}/half`, value: 'half' },
    { key, value: 'half', ifVersion: null },
  ];
  await assertRefused(store.batch(changes), 'PRECONDITION_FAILED');
  assert.deepEqual(await store.getMany([key, `${key}/half`]), ['second', undefined]);
  await testCallOrder(store, `${key}/ordered`);
  await testExpiry(store, key);
};

async function testCallOrder(store: Bucket, key: string): Promise<void> {
  const [before, , , after] = await Promise.all([
    store.get(key),
    store.set(key, 1),
    store.set(key, 2),
    store.get(key),
  ]);
  assert.equal(before, undefined);
  assert.equal(after, 2);
}

async function testExpiry(store: Bucket, key: string): Promise<void> {
  const expiring = `${key}/expiring`;
  const renewed = `${key}/renewed`;
  await store.set(renewed, 'renewed', { ttlMs: TTL_MS });
  const { found } = await store.touch(renewed, { ttlMs: LONG_TTL_MS });
  const earliestExpiry = Date.now() + TTL_MS;
  await store.set(expiring, 'expiring', { ttlMs: TTL_MS });
  await sleep(TTL_MS * 0.75);
  const isPresent = await store.has(expiring);
  assert.ok(isPresent || Date.now() >= earliestExpiry, 'a value has expired early');
  await sleep(TTL_MS * 0.3);
  assert.equal(await store.get(expiring), undefined);
  assert.equal(await store.has(renewed), found, 'a renewed value has expired');
}

const POLICY_TESTS: Record<PlannedBucket['policy'], PolicyTest> = {
  lww: testValues,
  leader: testValues,
  async fww(store, key) {
    await store.set(key, 'first');
    await assertRefused(store.set(key, 'second'), 'EXISTS');
    await assert.rejects(store.delete(key));
    assert.equal(await store.get(key), 'first');
  },
  async siblings(store, key) {
    await store.set(key, 'first');
    const { context } = await store.siblings(key);
    await store.set(key, 'left', { context });
    await store.set(key, 'right', { context });
    assert.deepEqual(await readSiblings(store, key), ['left', 'right']);
  },
  async record(store, key) {
    await assertRefused(store.set(key, 'no object'), 'VALUE_INVALID');
    await store.set(key, { old: 1 });
    await store.delete(key);
    await store.set(key, { kept: 1, removed: 1 });
    await store.patch(key, { added: 1 }, { remove: ['removed'] });
    assert.deepEqual(await store.get(key), { kept: 1, added: 1 });
  },
  async counter(store, key) {
    await Promise.all([store.incr(key, 1), store.incr(key, 10, { idempotencyKey: key })]);
    await store.incr(key, 10, { idempotencyKey: key });
    assert.equal(await store.get(key), 11);
  },
  async set(store, key) {
    await store.sadd(key, 'member');
    assert.deepEqual(await store.get(key), ['member']);
  },
};

export async function readSiblings(store: Bucket, key: string): Promise<unknown[]> {
  const { values } = await store.siblings(key);
  return values.map(({ value }) => value).sort();
}

function write(store: Bucket, { policy }: PlacedBucket, key: string): Promise<unknown> {
  if (policy === 'counter') return store.incr(key);
  return policy === 'set' ? store.sadd(key, 'member') : store.set(key, { field: 'refused' });
}

async function testRefusals({ db, group }: Site, bucket: PlacedBucket, key: string): Promise<void> {
  const store = db.bucket(bucket.name);
  const calls: Promise<unknown>[] = [];
  const isHeld = hasHolder(bucket, group, key);
  if (!isHeld) calls.push(store.get(`${key}/read`));
  if (!isHeld || !hasQuorum(bucket, group)) calls.push(write(store, bucket, `${key}/write`));
  if (!hasQuorum(bucket, group)) {
    calls.push(store.get(`${key}/linearizable`));
    calls.push(db.locks.request(key, { bucket: bucket.name, timeoutMs: 1000 }, () => undefined));
  }
  await Promise.all(calls.map((call) => assertRefused(call, ...UNAVAILABLE)));
}

async function testService(split: Split, site: Site, bucket: PlacedBucket, key: string): Promise<void> {
  if (!hasHolder(bucket, site.group, key)) return;
  const store = site.db.bucket(bucket.name);
  if (!hasQuorum(bucket, site.group)) {
    // A stale read needs no leader.
    const read = store.get(key, { consistency: 'stale' });
    await read.catch(() => assertRefused(read, ...BEHIND));
    return;
  }
  await POLICY_TESTS[bucket.policy](store, key);
  const value = await store.get(key);
  for (const { db } of listReachable(split, site)) {
    const other = db.bucket(bucket.name);
    assert.deepEqual(await other.get(key), value);
    await assertSoon(() => other.get(key, { consistency: 'stale' }), value);
  }
}

export function checkBucket(split: Split, bucket: PlacedBucket): FaultCheck {
  const getKey = ({ peer }: Site, phase: string): string => `${split.prefix}{${peer.name}}${phase}`;
  const subject = `${bucket.name} (${bucket.policy}, ${bucket.layout})`;
  const checkRefusals = (phase: string): Promise<unknown> =>
    checkAtEachSite(split, `${subject} refuses calls without a holder or a quorum`, (site) =>
      testRefusals(site, bucket, getKey(site, phase)),
    );
  const checkService = (): Promise<unknown> =>
    checkAtEachSite(split, `${subject} serves and replicates`, (site) =>
      testService(split, site, bucket, getKey(site, 'served')),
    );
  return {
    atOnce: () => checkRefusals('early'),
    afterFailover: () => Promise.all([checkRefusals('late'), checkService()]),
  };
}
