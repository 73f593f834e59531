/** What peers store besides values. */
import type { Database } from '../../../src/index.ts';
import { type Caller, type Feature, readErrorCode } from './feature.ts';
import { CREATED_BUCKETS, LONG_TTL_MS } from './values.ts';

const BUCKET = { bucket: 'features' };
const LOCKS = { bucket: 'locks' };
const HOUR_MS = 3_600_000;

async function describeBuckets({ db }: Caller): Promise<string> {
  const descriptions: unknown[] = [];
  for (const name of Object.keys(CREATED_BUCKETS)) {
    const { id, policy, on, shards, replicas } = await db.showBucket(name);
    descriptions.push({ id, policy, on, shards, replicas });
  }
  for (const bucket of ['bank', 'ledger']) {
    const { voters } = await db.voters({ bucket });
    descriptions.push(voters.map(({ id }) => id).sort());
  }
  return JSON.stringify(descriptions);
}

const definitions: Feature<string> = {
  name: 'buckets and voters',
  write: describeBuckets,
  read: async (caller, before) => (await describeBuckets(caller)).replace(before, 'unchanged'),
  expected: 'unchanged',
};

const deletedBucket: Feature = {
  name: 'a deleted bucket',
  async write({ db }) {
    await db.createBucket('deleted');
    await db.deleteBucket('deleted');
  },
  read: ({ db }) => readErrorCode(db.get('key', { bucket: 'deleted' })),
  expected: 'BUCKET_UNKNOWN',
};

const exactNumber: Feature = {
  name: 'the digits of a number',
  write: ({ build, cluster, peer }) =>
    cluster.run(build, peer, 'set', 'exact', '9007199254740993.10', '--json-value', '--bucket', 'features'),
  read: ({ build, cluster, peer }) => cluster.run(build, peer, 'get', 'exact', '--bucket', 'features'),
  expected: '9007199254740993.10',
};

const tagIndex: Feature = {
  name: 'the keys of a tag',
  write: ({ db }) => db.set('labelled', 1, { ...BUCKET, tags: ['label'], ttlMs: LONG_TTL_MS }),
  read: ({ db }) => db.invalidate({ ...BUCKET, tag: 'label' }),
  expected: 1,
};

const narrowToken: Feature<string> = {
  name: 'the grants of a token',
  write: async ({ db }) => (await db.createToken('narrow', { grants: ['read default:empty'] })).token,
  async read({ build, cluster, peer }, token) {
    const db = await cluster.connect(build, [peer], { token });
    return [await db.get('empty'), await readErrorCode(db.get('text'))];
  },
  expected: ['', 'FORBIDDEN'],
};

const revokedToken: Feature<string> = {
  name: 'a revoked token',
  async write({ db }) {
    const { token } = await db.createToken('revoked', { grants: ['read *:*'] });
    await db.revokeToken('revoked');
    return token;
  },
  read: ({ build, cluster, peer }, token) => readErrorCode(cluster.connect(build, [peer], { token })),
  expected: 'UNAUTHENTICATED',
};

const takeFencingToken = ({ db }: Caller): Promise<number> =>
  db.locks.request('job', LOCKS, (lock) => lock.fencingToken);

const fencingToken: Feature<number> = {
  name: 'the order of fencing tokens',
  write: takeFencingToken,
  read: async (caller, earlier) => (await takeFencingToken(caller)) > earlier,
  expected: true,
};

const transaction: Feature = {
  name: 'a transaction across buckets',
  async write({ db }) {
    await db.atomic().set('savings', 70, { bucket: 'bank' }).set('cash', 30, { bucket: 'ledger' }).commit();
  },
  read: ({ db }) =>
    db.transaction(async (tx) => {
      const savings = await tx.get('savings', { bucket: 'bank' });
      const cash = await tx.get('cash', { bucket: 'ledger' });
      tx.set('total', Number(savings) + Number(cash), LOCKS);
      return [savings, cash];
    }),
  expected: [70, 30],
};

/** These last as long as a frozen sample. */
export const LASTING_FEATURES: readonly Feature[] = [
  definitions,
  deletedBucket,
  exactNumber,
  tagIndex,
  narrowToken,
  revokedToken,
  fencingToken,
  transaction,
];

const heldLock: Feature = {
  name: 'a held lock',
  async write({ build, cluster, peer }) {
    const holder = await cluster.connect(build, [peer]);
    await holder.locks.acquire('held', { ...LOCKS, ttlMs: HOUR_MS });
    // The lock stays held until its TTL ends.
    await holder.close();
  },
  read: ({ db }) => db.locks.request('held', { ...LOCKS, ifAvailable: true }, (lock) => lock === null),
  expected: true,
};

async function payOnce({ db }: Caller): Promise<unknown[]> {
  const totals: unknown[] = [];
  for (const bucket of ['counts', 'locks']) {
    await db.incr('paid', 9, { bucket, idempotencyKey: 'payment' });
    totals.push(await db.get('paid', { bucket }));
  }
  return totals;
}

const idempotencyKey: Feature = { name: 'idempotency keys', write: payOnce, read: payOnce, expected: [9, 9] };

async function readFeed(db: Database, bucket: string, since: string) {
  const changes: string[] = [];
  for await (const item of db.changes({ bucket, prefix: 'feed:', since })) {
    if (item.upToDate) return { changes: changes.sort(), cursor: item.cursor };
    if ('key' in item) changes.push(item.deleted ? `${item.key} deleted` : item.key);
  }
  throw new Error('the feed has ended');
}

const toCursorFeature = (bucket: string): Feature<string> => ({
  name: `a cursor of the bucket ${bucket}`,
  async write({ db }) {
    for (const key of ['feed:1', 'feed:2']) await db.set(key, 1, { bucket });
    const { cursor } = await readFeed(db, bucket, 'start');
    await db.retainChanges('indexer', { bucket, prefix: 'feed:', since: cursor, ttlMs: HOUR_MS });
    await db.set('feed:3', 1, { bucket });
    await db.delete('feed:1', { bucket });
    return cursor;
  },
  read: async ({ db }, cursor) => (await readFeed(db, bucket, cursor)).changes,
  expected: ['feed:1 deleted', 'feed:3'],
});

const sessionToken: Feature<string> = {
  name: 'a session token',
  async write({ db }) {
    const session = db.session();
    await session.set('in a session', 'mine', BUCKET);
    return session.sessionToken();
  },
  read: ({ db }, token) => db.session(token).get('in a session', BUCKET),
  expected: 'mine',
};

/** These expire within a day, so only a test that builds the release can check them. */
export const EXPIRING_FEATURES: readonly Feature[] = [
  heldLock,
  idempotencyKey,
  toCursorFeature('features'),
  toCursorFeature('locks'),
  sessionToken,
];
