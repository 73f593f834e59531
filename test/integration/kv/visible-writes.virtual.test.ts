import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import * as z from 'zod';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { listSpeedProblems } from '../../../src/reporting/health/speed-checks.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { cli } from '../../tools/test-peer.ts';
import { http } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = { once: { policy: 'leader', voters: 1 }, hits: { policy: 'counter' } } as const;
const fixture = new PeerFixture({ buckets, gossip: { discovery: false } });
let hub: Peer;
let near: Peer;
let far: Peer;
let link: Proxy;
let client: Database;

beforeAll(async () => {
  hub = await fixture.open('hub');
  await hub.whenReady();
  link = fixture.track(await Proxy.to(hub.port));
  link.delayMs = 30;
  // The two temporary peers have no link to each other.
  near = await fixture.openWith({ name: 'near', storage: 'memory', temporary: true, peers: [hub.port] });
  far = await fixture.openWith({ name: 'far', storage: 'memory', temporary: true, peers: [link.port] });
  await Promise.all([near.whenReady(), far.whenReady()]);
  client = fixture.track(await connect(near.url));
});
afterEach(() => link.heal());
afterAll(() => fixture.close());

describe.each(['embedded', 'remote'] as const)('a handle of the %s database', (kind) => {
  let db: Database;
  beforeAll(() => {
    db = { embedded: near, remote: client }[kind];
  });

  test.each(['default', 'once'])('makes each write to the bucket %s visible', async (name) => {
    const bucket = db.bucket(name, { acks: 'visible' });
    const writes: [() => Promise<unknown>, unknown][] = [
      [() => bucket.set('k', 1), 1],
      [() => bucket.setMany([['k', 2]]), 2],
      [() => bucket.delete('k'), undefined],
      [() => bucket.delete('k'), undefined],
      [() => bucket.getOrSet('k', () => 3), 3],
      [() => bucket.batch([{ key: 'k', value: 'x'.repeat(100_000) }]), 'x'.repeat(100_000)],
      [() => bucket.clear({ prefix: 'k' }), undefined],
    ];
    for (const [write, expected] of writes) {
      await write();
      expect(await far.bucket(name).get('k')).toBe(expected);
    }
    const { value } = await db.bucket('hits', { acks: 'visible' }).incr('k');
    expect(await far.bucket('hits').get('k')).toBe(value);
  });

  test('lets the option of a call win, and skips the calls that cannot take a default', async () => {
    const bucket = db.bucket('default', { acks: 'majority', consistency: 'linearizable' });
    expect(await bucket.set('a', 1)).toHaveProperty('ackedBy');
    expect(await bucket.set('a', 1, { acks: 'visible' })).not.toHaveProperty('ackedBy');
    expect(await bucket.get('a', { consistency: 'stale' })).toBe(1);
    expect(await bucket.touch('a')).toMatchObject({ found: true });
    expect(await bucket.clear({ prefix: 'a' })).toBe(1);
  });

  test('names the config that a linearizable read or a take needs', async () => {
    const bucket = db.bucket('default', { consistency: 'linearizable' });
    await bucket.set('kept', 1);
    const refusal = { code: 'UNSUPPORTED_BY_POLICY', hint: expect.stringContaining('"policy": "leader"') };
    await expect(bucket.get('kept')).rejects.toMatchObject(refusal);
    await expect(bucket.keys().toArray()).rejects.toMatchObject(refusal);
    await expect(db.take('kept')).rejects.toMatchObject(refusal);
    expect(await db.get('kept')).toBe(1);
    expect(() => db.bucket('once', { acks: 'seen' as never })).toThrow('"acks" must be');
    expect(() => db.bucket('once', { consistency: 'strong' as never })).toThrow('"consistency" must be');
  });
});

describe('take', () => {
  test('returns a value to exactly one of several callers', async () => {
    for (let code = 0; code < 10; code++) {
      await hub.bucket('once').set('link', code);
      const taken = await Promise.all(
        [hub, hub, near, far, client].map((db) => db.take('link', { bucket: 'once' })),
      );
      expect(taken.filter((value) => value !== undefined)).toEqual([code]);
    }
  });

  test.each(['embedded', 'remote'] as const)(
    'keeps its place among the calls of an %s database',
    async (kind) => {
      const bucket = { embedded: near, remote: client }[kind].bucket('once');
      const [, first, afterTake, , , second] = await Promise.all([
        bucket.set('order:a', 'first'),
        bucket.take('order:a'),
        bucket.get('order:a', { consistency: 'linearizable' }),
        bucket.setMany([
          ['order:a', 'second'],
          ['order:b', 'early'],
        ]),
        bucket.set('order:b', 'late'),
        bucket.take('order:a'),
        bucket.clear({ prefix: 'order:a' }),
      ]);
      expect(first).toBe('first');
      expect(afterTake).toBeUndefined();
      expect(second).toBe('second');
      expect(await bucket.get('order:b', { consistency: 'linearizable' })).toBe('late');
    },
  );

  test('returns the value that has replaced the one that it has read', async () => {
    await hub.bucket('once').set('link', 'old');
    const schema = z
      .string()
      .refine(async (value) => value === 'new' || hub.bucket('once').set('link', 'new'));
    expect(await far.bucket('once', { schema }).take('link')).toBe('new');
  });

  test('ignores a default quorum that could fail after the delete', async () => {
    const bucket = hub.bucket('once', { acks: 9 });
    await expect(bucket.set('code', 1, { timeoutMs: 1000 })).rejects.toMatchObject({
      code: 'QUORUM_NOT_REACHED',
      hint: expect.stringContaining('Set `acks` to at most'),
    });
    expect(await bucket.take('code')).toBe(1);
  });

  test('keeps a value that the schema rejects', async () => {
    await hub.bucket('once').set('number', 1);
    await expect(hub.bucket('once', { schema: z.string() }).take('number')).rejects.toMatchObject({
      code: 'VALUE_INVALID',
    });
    expect(await hub.bucket('once').take('number')).toBe(1);
  });
});

test('HTTP and the command line take the option', async () => {
  const [status] = await http('PUT', `${near.url}/key/city?acks=visible`, 'Lyon');
  expect(status).toBe(200);
  expect(await far.get('city')).toBe('Lyon');
  expect(await cli(['--url', near.url, 'set', 'city', 'Nice', '--acks', 'visible'])).toMatchObject({
    code: 0,
    stdout: 'OK\n',
  });
  expect(await far.get('city')).toBe('Nice');
});

test('a silent holder fails no write, and the metrics and the health checks report it', async () => {
  link.hold('both');
  await near.set('late', 1, { acks: 'visible' });
  const metrics = await (await fetch(`${near.url}/metrics`)).text();
  expect(metrics).toMatch(/^rumeur_visible_timeouts_total\S* [1-9]/m);
  await eventually('a health check names the holder', async () => {
    const problems = listSpeedProblems(await near.clusterStatus());
    return problems.some(({ code, peer }) => code === 'HOLDER_OUT_OF_SYNC' && peer === 'far');
  });
});
