/** Runs the same scenarios against `RumeurStore` and against connect-redis with a real Redis. */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { RedisStore } from 'connect-redis';
import type { SessionData } from 'express-session';
import { randomUUID } from 'node:crypto';
import { createClient } from 'redis';
import type { Peer } from '../../../src/index.ts';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import fc, { scaleRuns } from '../../tools/properties.ts';
import { RedisServer } from '../../tools/redis-server.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { ODD_IDS, SEED, testDifferences } from '../../integration/adapters/stores/comparison.ts';

const HOUR_MS = 3_600_000;
const YEAR_HOURS = 365 * 24;
const redis = new RedisServer();
const fixture = new PeerFixture();
let client: ReturnType<typeof createClient>;
let peer: Peer;
beforeAll(async () => {
  // Some calls fail on purpose.
  jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  await redis.start();
  client = createClient({ url: redis.url });
  await client.connect();
  await client.configSet('appendfsync', 'no');
  peer = await fixture.openWith({ storage: 'memory' });
  await peer.createBucket('leader', { policy: 'leader' });
  await peer.createBucket('sharded', { shards: 4 });
});
afterAll(async () => {
  client.destroy();
  await redis.stop();
  await fixture.close();
});

const toHours = (ms: number): number => Math.round(ms / HOUR_MS);
const getHoursLeft = (webSession: { cookie: { expires?: Date | null | undefined } } | null): number =>
  toHours(new Date(webSession?.cookie.expires ?? 0).getTime() - Date.now());

function createStores(bucket = 'default', prefix = `${randomUUID()}:`) {
  return {
    ours: new RumeurStore(peer.bucket(bucket), { prefix }),
    theirs: new RedisStore({ client, prefix }) as unknown as RumeurStore,
    listOurTtls: async () => {
      const entries = await peer.entries({ bucket, prefix: `${prefix}data:` }).toArray();
      return entries.map(({ expiresAt = 0 }) => toHours(expiresAt - Date.now())).sort();
    },
    listTheirTtls: async () => {
      const keys = await client.keys(`${prefix}*`);
      const ttls = await Promise.all(keys.map((key) => client.pTTL(key)));
      return ttls.map(toHours).sort();
    },
  };
}

function createSession(hours: number | null, value: unknown = 1): SessionData {
  if (hours === null) return { cookie: { originalMaxAge: null }, value } as unknown as SessionData;
  const cookie = { originalMaxAge: hours * HOUR_MS, expires: new Date(Date.now() + hours * HOUR_MS) };
  return { cookie, value } as unknown as SessionData;
}

const ODD_VALUES: unknown[] = [
  ...[NaN, -0, Infinity, 2 ** 63, 1n, undefined, [undefined], '\ud83d', '\0'],
  ...[new Date(0), new Date(NaN), Buffer.from('é'), new Uint8Array(2), new Map([[1, 2]]), new Error('e')],
  { _placeholder: true, num: 0 },
  JSON.parse('{"__proto__":{"admin":true}}'),
];

interface Step {
  readonly id: string;
  readonly hours: number | null;
  readonly value: unknown;
}

const CALLS = {
  set: (store, { id, hours, value }) => store.set(id, createSession(hours, value)),
  touch: (store, { id, hours }) => store.touch(id, createSession(hours)),
  get: (store, { id }) => store.get(id),
  update: async (store, { id, hours, value }) => {
    const loaded = await store.get(id);
    await store.set(id, Object.assign(loaded ?? {}, createSession(hours, value)));
  },
  destroy: (store, { id }) => store.destroy(id),
  clear: (store) => store.clear(),
  length: (store) => store.length(),
  ids: async (store) => (await store.ids()).sort(),
} satisfies Record<string, (store: RumeurStore, step: Step) => Promise<unknown>>;

const listAll = async (store: RumeurStore) => (await store.all()).sort((a, b) => (a.id < b.id ? -1 : 1));

/** Omits the dates of cookies, which differ deliberately. The scenarios compare the TTLs instead. */
const describeOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    (result) =>
      JSON.stringify(result ?? null, (name, value: unknown) => (name === 'expires' ? undefined : value)),
    () => 'failed',
  );

const scenarios = fc.subarray(ODD_IDS, { minLength: 2, maxLength: 3 }).chain((ids) => {
  const step = fc.record({
    // `set` and `update` are listed twice, so they are drawn more often.
    call: fc.constantFrom('set', 'update', ...(Object.keys(CALLS) as (keyof typeof CALLS)[])),
    id: fc.constantFrom(...ids),
    hours: fc.constantFrom(null, 1, 5, YEAR_HOURS, 0, -1),
    value: fc.oneof(fc.constantFrom(...ODD_VALUES), fc.jsonValue({ maxDepth: 2 })),
  });
  return fc.array(step, { minLength: 20, maxLength: 30 });
});

test.each(['default', 'leader', 'sharded'])(
  'random scenarios match connect-redis in the %s bucket',
  async (bucket) => {
    const { ours, theirs, listOurTtls, listTheirTtls } = createStores(bucket);
    const property = fc.property(scenarios, async (steps) => {
      await ours.clear();
      await theirs.clear();
      for (const step of steps) {
        for (const call of [CALLS[step.call], listAll]) {
          const ourOutcome = await describeOutcome(call(ours, step));
          const theirOutcome = await describeOutcome(call(theirs, step));
          expect(ourOutcome).toBe(theirOutcome);
        }
        expect(await listOurTtls()).toEqual(await listTheirTtls());
      }
    });
    await fc.assert(property, { seed: SEED, numRuns: scaleRuns(60), endOnFailure: true });
  },
);

testDifferences('Migrate from connect-redis', {
  async 'Saving a loaded session that has ended'() {
    const { ours, theirs } = createStores();
    for (const store of [ours, theirs]) {
      await store.set('a', createSession(1));
      const loaded = (await store.get('a')) as SessionData;
      await store.destroy('a');
      await store.set('a', loaded);
    }
    expect(await theirs.length()).toBe(1);
    expect(await ours.length()).toBe(0);
  },
  async '`cookie.expires` of a session that was touched'() {
    const { ours, theirs } = createStores();
    for (const store of [ours, theirs]) {
      await store.set('a', createSession(1));
      await store.touch('a', createSession(5));
    }
    expect(getHoursLeft(await theirs.get('a'))).toBe(1);
    expect(getHoursLeft(await ours.get('a'))).toBe(5);
  },
  async 'The TTL'() {
    const { ours, theirs, listOurTtls, listTheirTtls } = createStores();
    for (const store of [ours, theirs]) await store.set('a', createSession(20 * YEAR_HOURS));
    expect(await listTheirTtls()).toEqual([20 * YEAR_HOURS]);
    expect(await listOurTtls()).toEqual([10 * YEAR_HOURS]);
  },
  async 'A session above 8 MiB or 256 levels'() {
    const { ours, theirs } = createStores();
    const large = createSession(1, 'x'.repeat(2 ** 23));
    const deep = createSession(1, JSON.parse('['.repeat(256) + ']'.repeat(256)));
    await theirs.set('a', large);
    await theirs.set('a', deep);
    await expect(ours.set('a', large)).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await expect(ours.set('a', deep)).rejects.toMatchObject({ code: 'VALUE_INVALID' });
  },
  async 'Ids that differ only in an unpaired surrogate'() {
    const { ours, theirs } = createStores();
    for (const store of [ours, theirs]) await store.set('\ud83d', createSession(1));
    expect(await theirs.get('\ud83e')).not.toBeNull();
    expect(await ours.get('\ud83e')).toBeNull();
  },
  '`ttl`, `serializer`, `scanCount`, `disableTTL`, `disableTouch`'() {
    for (const name of ['ttl', 'serializer', 'scanCount', 'disableTTL', 'disableTouch']) {
      expect(() => new RumeurStore(peer, { [name]: 1 })).toThrow(`unknown option "${name}"`);
    }
  },
});
