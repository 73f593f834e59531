/** Compares the adapter with Socket.IO's own. docs/reference/adapters.md lists the differences. */
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { createAdapter as createRedisAdapter } from '@socket.io/redis-adapter';
import { Redis } from 'ioredis';
import type { ServerOptions } from 'socket.io';
import { sampleRows } from '../../tools/long.ts';
import fc from '../../tools/properties.ts';
import { RedisServer } from '../../tools/redis-server.ts';
import {
  AdapterFixture,
  CLONING_PARSER,
  PATIENT_MS,
  type TestServer,
  waitForCount,
} from '../../integration/adapters/socket-io/fixture.ts';
import {
  ALL_ACTIONS,
  runScenario,
  type ScenarioDomain,
} from '../../integration/adapters/socket-io/scenario.ts';

// Each test makes hundreds of round trips in turn, while the other workers compete for the cores.
jest.setTimeout(60_000);

const ROOMS = ['red', '', ' ', 'a#b', '*', 'line\n\tbreak', '__proto__', 'é😀', '1', 1];
const JSON_VALUES = [null, '', 'b\n"😀', 2 ** 53, -1.5, ['date', '0'], [[]], { constructor: 1, toJSON: 2 }];
const LOSSY_VALUES = [undefined, NaN, -Infinity, -0, new Date(5), new Map([[1, [2]]]), new Set(['a']), /a/gu];
const BUFFERS = [Buffer.alloc(0), Buffer.of(0, 255)];
const ODD_VALUES = [
  ...[Float32Array.of(1, 2).subarray(1), Uint8Array.of(3).buffer],
  ...['\ud800', new Date(NaN), JSON.parse('{"__proto__":{"a":[1]}}') as unknown],
];
const BUILT_IN_VALUES = [...JSON_VALUES, ...LOSSY_VALUES, ...BUFFERS, ...ODD_VALUES];
const INSTANCES = [new URL('http://localhost/'), new Error('failed'), { toJSON: () => ['replaced'] }];

function combine(values: readonly unknown[]): fc.Arbitrary<unknown> {
  const leaf = fc.constantFrom(...values);
  const nested = fc.tuple(leaf, leaf).map(([first, second]) => ({ first, list: [second] }));
  return fc.oneof(leaf, nested);
}

const BUILT_IN_DOMAIN: ScenarioDomain = {
  actions: ALL_ACTIONS.filter((action) => action !== 'serverSideEmit'),
  rooms: [...ROOMS, '\ud800', undefined, null, NaN, 1n],
  event: combine([...BUILT_IN_VALUES, ...INSTANCES, Object('boxed'), { method: () => 1 }]),
  data: combine([...BUILT_IN_VALUES, 2n ** 70n]),
};
const REDIS_DOMAIN: ScenarioDomain = {
  actions: ALL_ACTIONS,
  rooms: ROOMS,
  event: combine([...JSON_VALUES, ...LOSSY_VALUES, ...BUFFERS, ...INSTANCES]),
  data: combine(JSON_VALUES),
};

const redis = new RedisServer();
const fixture = new AdapterFixture();
beforeAll(() => redis.start());
afterAll(() => redis.stop());
afterEach(() => fixture.close());

async function startOurs(options: Partial<ServerOptions> = {}): Promise<TestServer[]> {
  const first = await fixture.openPeer();
  const second = await fixture.openPeer({ peers: [first.url] });
  return fixture.startServers([first, second, await fixture.connect(first.url)], options);
}

async function startWithRedis(): Promise<TestServer[]> {
  const servers: TestServer[] = [];
  while (servers.length < 3) {
    const publisher = new Redis(redis.url);
    const subscriber = new Redis(redis.url);
    fixture.defer(() => Promise.all([publisher.quit(), subscriber.quit()]));
    const adapter = createRedisAdapter(publisher, subscriber, { requestsTimeout: PATIENT_MS });
    servers.push(await fixture.listen({ adapter }));
  }
  await waitForCount(servers, 3);
  return servers;
}

describe.each(sampleRows([1, 2, 3], 1))('with seed %i, three servers behave like', (seed) => {
  async function compare(ours: TestServer[], original: TestServer[], domain: ScenarioDomain): Promise<void> {
    const expected = await runScenario(fixture, original, domain, seed);
    expect(await runScenario(fixture, ours, domain, seed)).toEqual(expected);
    expect(ours.flatMap(({ errors }) => errors)).toEqual([]);
  }

  test('one server with the built-in adapter', async () => {
    await compare(await startOurs(), [await fixture.listen({})], BUILT_IN_DOMAIN);
  });

  test('one server with the built-in adapter and a custom parser', async () => {
    const options = { parser: CLONING_PARSER };
    const domain = { ...BUILT_IN_DOMAIN, event: BUILT_IN_DOMAIN.data };
    await compare(await startOurs(options), [await fixture.listen(options)], domain);
  });

  test('three servers with the Redis adapter', async () => {
    await compare(await startOurs(), await startWithRedis(), REDIS_DOMAIN);
  });

  test('three servers with the Redis adapter, for values of serverSideEmit that JSON changes', async () => {
    const data = combine([...JSON_VALUES, ...LOSSY_VALUES, ...INSTANCES]);
    await compare(await startOurs(), await startWithRedis(), {
      ...REDIS_DOMAIN,
      actions: ['serverSideEmit'],
      data,
    });
  });
});
