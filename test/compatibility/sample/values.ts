/** Values of every kind, in buckets of every kind. */
import { Buffer } from 'node:buffer';
import { createHash, randomBytes } from 'node:crypto';
import type { BucketPolicy, ConfigInput, Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PATIENT } from './sample-cluster.ts';

/** Ten years, the longest TTL, so that a frozen sample lasts. */
export const LONG_TTL_MS = 3650 * 86_400_000;
/** The label of the peers that hold the bucket `placed`. */
export const PLACED_LABELS = { side: 'east' };

export const listConfigBuckets = (voters: number): NonNullable<ConfigInput['buckets']> => ({
  first: { policy: 'fww' },
  carts: { policy: 'siblings' },
  hits: { policy: 'counter' },
  tags: { policy: 'set' },
  bank: { policy: 'leader', voters },
  // The samples of features have these buckets to themselves.
  features: { policy: 'lww' },
  counts: { policy: 'counter' },
  locks: { policy: 'leader', voters },
});

export const CREATED_BUCKETS = {
  later: { policy: 'lww' },
  ledger: { policy: 'leader' },
  placed: { policy: 'lww', on: ['side=east'] },
  shards: { policy: 'lww', shards: 4, replicas: 2 },
} as const;

const VALUE_BUCKETS: Readonly<Record<string, BucketPolicy>> = {
  default: 'lww',
  first: 'fww',
  carts: 'siblings',
  hits: 'counter',
  tags: 'set',
  bank: 'leader',
  later: 'lww',
  ledger: 'leader',
  placed: 'lww',
  shards: 'lww',
};

const VALUES = {
  null: null,
  empty: '',
  text: 'Zoé 😀 \u0000 \ud800',
  number: -1.5e300,
  nested: { list: [1, { flags: [true, null] }], '': 0 },
  bytes: Buffer.from([0, 255, 128, 10]),
  'no bytes': Buffer.alloc(0),
  'clé/ 😀': 'an unusual key',
  ['k'.repeat(1000)]: 'a long key',
};

/** Returns the client of the next peer at each call, so that a bucket has several writers. */
type NextWriter = () => Database;

const listBuckets = (...policies: BucketPolicy[]): string[] =>
  Object.entries(VALUE_BUCKETS).flatMap(([name, policy]) => (policies.includes(policy) ? [name] : []));

export async function createBuckets(dbs: readonly Database[]): Promise<void> {
  const [db] = dbs as [Database];
  for (const [name, options] of Object.entries(CREATED_BUCKETS)) {
    await db.createBucket(name, options.policy === 'leader' ? { ...options, voters: dbs.length } : options);
  }
  await waitForBuckets(dbs);
}

export async function waitForBuckets(dbs: readonly Database[]): Promise<void> {
  for (const db of dbs) {
    for (const [bucket, policy] of Object.entries({ ...VALUE_BUCKETS, locks: 'leader' })) {
      const consistency = policy === 'leader' ? 'linearizable' : undefined;
      const isServed = async (): Promise<boolean> => !(await db.has('absent', { bucket, consistency }));
      await eventually(`the bucket ${bucket} answers`, isServed, PATIENT);
    }
  }
}

async function writePlainValues(next: NextWriter, bucket: string): Promise<void> {
  await Promise.all(Object.entries(VALUES).map(([key, value]) => next().set(key, value, { bucket })));
}

async function writeHistory(db: Database, bucket: string): Promise<void> {
  const values = db.bucket(bucket);
  await values.set('deleted', 1);
  await values.delete('deleted');
  await values.set('tagged', 1, { ttlMs: LONG_TTL_MS, tags: ['red', 'green'] });
  await values.set('expired', 1, { ttlMs: 1 });
  await values.set('renewed', 1, { ttlMs: 600_000 });
  await values.touch('renewed', { ttlMs: LONG_TTL_MS });
  await values.set('invalidated', 1, { tags: ['outdated'] });
  await values.invalidate({ tag: 'outdated' });
  await values.set('cleared:1', 1);
  await values.clear({ prefix: 'cleared:' });
  await values.batch([
    { key: '{batch}1', value: 1 },
    { key: '{batch}2', deleted: true },
  ]);
}

async function writeCounters(next: NextWriter, bucket: string): Promise<void> {
  for (const amount of [1, 10, 100]) await next().incr('count', amount, { bucket });
  const counters = next().bucket(bucket);
  await counters.incr('negative', -7);
  await counters.incr('window', 2, { ttlMs: LONG_TTL_MS });
  await counters.incr('reset', 5);
  await counters.delete('reset');
  await counters.incr('reset', 1);
}

async function writeSet(next: NextWriter, bucket: string): Promise<void> {
  const sets = next().bucket(bucket);
  await sets.sadd('members', ['kept', 'removed', 'é']);
  await sets.srem('members', 'removed');
  await next().sadd('members', ['added'], { bucket });
}

async function writeSiblings(next: NextWriter): Promise<void> {
  const carts = next().bucket('carts');
  await carts.set('cart', 'base', { acks: 'all' });
  const { context } = await carts.siblings('cart');
  for (const value of ['tea', 'coffee']) await next().set('cart', value, { bucket: 'carts', context });
}

/** @param largeBytes the size of the largest value */
export async function writeValues(dbs: readonly Database[], largeBytes: number): Promise<void> {
  let turn = 0;
  const next: NextWriter = () => dbs[turn++ % dbs.length] as Database;
  await Promise.all([
    ...listBuckets('lww', 'fww', 'siblings', 'leader').map((bucket) => writePlainValues(next, bucket)),
    ...listBuckets('lww', 'leader').map((bucket) => writeHistory(next(), bucket)),
    ...['hits', 'bank'].map((bucket) => writeCounters(next, bucket)),
    ...['tags', 'bank'].map((bucket) => writeSet(next, bucket)),
    ...['default', 'bank'].map((bucket) => next().set('large', randomBytes(largeBytes), { bucket })),
    writeSiblings(next),
  ]);
}

/** A description of each entry, by its bucket and key. */
export type Rows = Record<string, { readonly content: string; readonly version: string }>;

const MAX_SHOWN_LENGTH = 60;

function describeValue(value: unknown): string {
  const text = ArrayBuffer.isView(value) ? `bytes ${(value as Uint8Array).join()}` : JSON.stringify(value);
  return text.length > MAX_SHOWN_LENGTH ? createHash('sha256').update(text).digest('hex') : text;
}

export async function readRows(db: Database, buckets = Object.keys(VALUE_BUCKETS)): Promise<Rows> {
  const rows: Rows = {};
  for (const bucket of buckets) {
    for await (const { key, value, version, timestamp, expiresAt, tags } of db.entries({ bucket })) {
      const siblings = VALUE_BUCKETS[bucket] === 'siblings' && (await db.siblings(key, { bucket }));
      const values = siblings ? siblings.values.map((sibling) => sibling.value) : [value];
      const shown = values.map(describeValue).sort();
      const content = `${shown.join(' and ')} ${JSON.stringify({ expiresAt, tags })}`;
      rows[`${bucket} ${describeValue(key)}`] = { content, version: `${version} ${timestamp}` };
    }
  }
  return rows;
}

/** A restore or an import gives each value a new version. */
export const omitVersions = (rows: Rows): Record<string, string> =>
  Object.fromEntries(Object.entries(rows).map(([key, { content }]) => [key, content]));
