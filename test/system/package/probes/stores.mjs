// Runs the same random calls against Rumeur and against the Redis stores of Keyv and unstorage.
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';

const { REDIS_URL } = process.env;
const STEPS = 300;
const HOUR_SECONDS = 3600;
const LONG = 'x'.repeat(1100);
const KEYS = ['a', 'b', 'a:b', 'a:b:c', 'a::b', 'é{😀}*', `${LONG}:1`, `${LONG}:2`, `a:${'😀'.repeat(400)}`];
const VALUES = ['', 'text', ':text', 0, false, null, { list: [1, 'é'] }];

let draws = 0;
function pick(choices) {
  draws++;
  const hash = createHash('sha256').update(String(draws)).digest();
  return choices[hash.readUInt32BE() % choices.length];
}

async function connectToEmptyRedis() {
  const { Redis } = await import('ioredis');
  const redis = new Redis(REDIS_URL);
  await redis.flushall();
  return redis;
}

/** Each pair is a store on Rumeur and one on Redis. All pairs share one bucket, with a key of another program. */
async function compare(opening, pairs, calls) {
  const redis = await connectToEmptyRedis();
  const bucket = (await opening).bucket('sharded');
  await bucket.clear({ all: true });
  await bucket.set('session:1', 'foreign');
  for (let step = 0; step < STEPS; step++) {
    const { ours, theirs, options, keys = KEYS } = pick(pairs);
    const call = pick(calls);
    const key = pick(keys);
    const other = pick(keys.filter((candidate) => candidate !== key));
    const input = { key, other, value: pick(VALUES), hours: pick([undefined, 0, 2]) };
    const result = { call: String(call), input, options };
    assert.deepEqual(
      { ...result, saw: await call(ours, input) },
      { ...result, saw: await call(theirs, input) },
    );
    if (step % 10 === 0) assert.deepEqual(await listOurHours(bucket), await listTheirHours(redis));
  }
  assert.equal(await bucket.get('session:1'), 'foreign');
}

const toHours = (ms) => Math.round(Math.max(0, ms) / HOUR_SECONDS / 1000);

async function listOurHours(bucket) {
  const entries = await bucket.entries().toArray();
  const own = entries.filter(({ value }) => value !== 'foreign');
  return own.map(({ expiresAt = 0 }) => toHours(expiresAt - Date.now())).sort();
}

async function listTheirHours(redis) {
  const keys = await redis.keys('*');
  const ttls = await Promise.all(keys.map((key) => redis.pttl(key)));
  return ttls.map(toHours).sort();
}

async function listSorted(iterator) {
  const items = [];
  for await (const item of iterator) items.push(JSON.stringify(item));
  return items.sort();
}

const compression = {
  compress: (value) => gzipSync(JSON.stringify(value)).toString('base64'),
  decompress: (text) => JSON.parse(gunzipSync(Buffer.from(text, 'base64'))),
};

/** The options of Keyv 5 and 6. Each version ignores those of the other. */
const KEYV_OPTIONS = [
  {},
  { useKeyPrefix: false, checkExpired: false },
  { ttl: HOUR_SECONDS * 1000, stats: true },
  { serialize: JSON.stringify, deserialize: JSON.parse, serialization: JSON },
  { compression, encryption: { encrypt: compression.compress, decrypt: compression.decompress } },
  { throwOnErrors: true, emitErrors: false, sanitize: { keys: true, namespace: true } },
];

const KEYV_CALLS = [
  (cache, { key, value, hours }) => cache.set(key, value, hours && hours * HOUR_SECONDS * 1000),
  (cache, { key }) => cache.set(key, Buffer.from([0, 255])),
  // The results of these two calls differ in Keyv 5: see docs/reference/adapters.md.
  (cache, { key, other, value }) =>
    cache
      .setMany([
        { key, value },
        { key: other, value },
      ])
      .then(() => 'done'),
  (cache, { key, other }) => cache.deleteMany([key, other]).then((found) => Array.isArray(found) && found),
  (cache, { key }) => cache.get(key),
  (cache, { key }) => cache.getRaw(key).then((raw) => raw?.value),
  (cache, { key }) => cache.has(key),
  (cache, { key }) => cache.delete(key),
  (cache) => cache.getMany(KEYS),
  (cache) => cache.hasMany(KEYS),
  (cache) => listSorted(cache.iterator()),
  (cache) => cache.clear(),
];

const getBase = (key) => key.split(':')[0];

const UNSTORAGE_CALLS = [
  (storage, { key, value, hours }) => storage.setItem(key, value, { ttl: hours && hours * HOUR_SECONDS }),
  (storage, { key, other, value }) =>
    storage.setItems(
      [
        { key, value },
        { key: other, value },
      ],
      { ttl: HOUR_SECONDS },
    ),
  (storage, { key }) => storage.setItemRaw(key, Uint8Array.of(0, 255).buffer),
  (storage, { key, value }) => storage.setMeta(key, { value }),
  (storage, { key }) => storage.getItem(key),
  (storage, { key }) => storage.getItemRaw(key),
  (storage, { key }) => storage.getMeta(key),
  (storage, { key }) => storage.hasItem(key),
  (storage, { key, value }) => storage.removeItem(key, { removeMeta: Boolean(value) }),
  (storage) => storage.getItems(KEYS),
  (storage, { hours }) => storage.getKeys('', { maxDepth: hours }).then(listSorted),
  (storage, { key }) => storage.getKeys(getBase(key)).then(listSorted),
  (storage, { key }) => storage.clear(getBase(key)),
  (storage) => storage.clear(),
];

export const STORE_PROBES = {
  async keyv(db) {
    const { RumeurKeyvStore } = await import('rumeur/keyv');
    const { Keyv } = await import('keyv');
    const { default: KeyvRedis } = await import('@keyv/redis');
    for (const common of KEYV_OPTIONS) {
      const pairs = [undefined, 'session', 'session:old', LONG].map((namespace) => {
        const options = { ...common, namespace };
        const ours = new Keyv({ ...options, store: new RumeurKeyvStore(db, { bucket: 'sharded' }) });
        const theirs = new Keyv({ ...options, store: new KeyvRedis(REDIS_URL) });
        // Without a namespace, the Redis store neither lists nor clears a key with `::`.
        const keys = namespace ? KEYS : KEYS.filter((key) => !key.includes('::'));
        return { ours, theirs, options, keys };
      });
      await compare(db, pairs, KEYV_CALLS);
    }
  },

  async unstorage(db) {
    const { rumeurDriver } = await import('rumeur/unstorage');
    const { createStorage } = await import('unstorage');
    const { default: redisDriver } = await import('unstorage/drivers/redis');
    const createPair = (options) => ({
      ours: createStorage({ driver: rumeurDriver(db, { ...options, bucket: 'sharded' }) }),
      theirs: createStorage({ driver: redisDriver({ ...options, url: REDIS_URL }) }),
      options,
    });
    await compare(db, [createPair({})], UNSTORAGE_CALLS);
    const withBases = [{ base: 'session' }, { base: 'sessions:', ttl: HOUR_SECONDS }, { base: LONG }];
    await compare(db, withBases.map(createPair), UNSTORAGE_CALLS);
  },

  async 'abstract-level'(db) {
    const { RumeurLevel } = await import('rumeur/level');
    const level = new RumeurLevel(db, 'users/', { bucket: 'app', valueEncoding: 'json' });
    await level.batch(['a', 'b', 'c'].map((key) => ({ type: 'put', key, value: { key } })));
    await level.clear({ lt: 'b' });
    assert.deepEqual(await level.getMany(['a', 'b']), [undefined, { key: 'b' }]);
    assert.deepEqual(await level.keys({ reverse: true }).all(), ['c', 'b']);
  },
};
