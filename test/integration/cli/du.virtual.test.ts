import { expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import type { SpaceReport } from '../../../src/reporting/space/measure-space.ts';
import { eventually } from '../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli } from '../../tools/test-peer.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const SLOW_MS = 120_000;
/** A member is stored with a separator and the value `true`. */
const MEMBER_OVERHEAD = 5;

const listIds = (length: number, prefix: string): string[] =>
  Array.from({ length }, (_, i) => prefix + String(i).padStart(3, '0'));

async function du(peer: Peer, ...args: string[]): Promise<SpaceReport> {
  const result = await cli(['--url', peer.url, 'du', '--json', ...args]);
  expect(result).toMatchObject({ code: 0 });
  return JSON.parse(result.stdout) as SpaceReport;
}

test(
  'measures the current values of every policy, and no internal records',
  async () => {
    await using fixture = new PeerFixture();
    const [port = 0] = await findFreePorts(1);
    const buckets = {
      orders: { policy: 'fww' },
      carts: { policy: 'siblings' },
      visits: { policy: 'counter' },
      groups: { policy: 'set' },
      seats: { policy: 'leader', voters: [port] },
    } as const;
    const peer = await fixture.open('one', { port, buckets });
    await eventually('the peer leads', async () => (await peer.voters()).role === 'leader');
    await peer.set('é:\n', 'x'.repeat(994), { idempotencyKey: 'once', tags: ['kept'], ttlMs: 3_600_000 });
    await peer.set('deleted', 1);
    await peer.delete('deleted');
    await peer.set('tagged', 1, { tags: ['old'] });
    await peer.invalidate({ tag: 'old' });
    await peer.set('expired', 1, { ttlMs: 1 });
    await eventually('the key expires', async () => (await peer.get('expired')) === undefined);
    await peer.set('o', 12, { bucket: 'orders' });
    await peer.set('c', 1, { bucket: 'carts' });
    const { context = '' } = await peer.siblings('c', { bucket: 'carts' });
    for (const value of [100, 2000]) await peer.set('c', value, { bucket: 'carts', context });
    await peer.incr('v', 1, { bucket: 'visits' });
    await peer.sadd('g', ['ab', 'cd', 'removed'], { bucket: 'groups' });
    await peer.srem('g', ['removed'], { bucket: 'groups' });
    await peer.set('s', 123, { bucket: 'seats' });
    await peer.locks.request('job', () => undefined);

    const { largestKeys } = await du(peer);
    expect(largestKeys.toSorted((a, b) => a.bucket.localeCompare(b.bucket))).toEqual([
      { bucket: 'carts', key: 'c', bytes: 8 },
      { bucket: 'default', key: 'é:\n', bytes: 1000 },
      { bucket: 'groups', key: 'g', bytes: 2 * ('gab'.length + MEMBER_OVERHEAD), members: 2 },
      { bucket: 'orders', key: 'o', bytes: 3 },
      { bucket: 'seats', key: 's', bytes: 4 },
      { bucket: 'visits', key: 'v', bytes: expect.any(Number) },
    ]);
    const { stdout } = await cli(['--url', peer.url, 'du', '--bucket', 'default']);
    expect(stdout).toMatch(/^1 kB +100% +1 +é:$/m);
    expect(stdout).toMatch(/^1 kB +default +"é:\\n"$/m);
  },
  SLOW_MS,
);

test(
  'counts each key once at a peer without a copy, and names the buckets that it cannot read',
  async () => {
    await using fixture = new PeerFixture(buildFastDefaults());
    const labels = { role: 'store' };
    const a = await fixture.open('a', { labels });
    const b = await fixture.open('b', { labels, peers: [a.url] });
    const c = await fixture.open('c', { peers: [a.url, b.url] });
    await Promise.all([a, b, c].map((peer) => waitForHolders(peer, 'default', 3)));
    // A set has one copy, because `sadd` cannot wait for a second.
    for (const [policy, replicas] of [
      ['lww', 2],
      ['set', 1],
    ] as const) {
      await a.createBucket(policy, { policy, on: ['role=store'], shards: 4, replicas });
      await Promise.all([a, b, c].map((peer) => waitForHolders(peer, policy, replicas)));
    }
    for (const tag of 'vwxyz') {
      const pairs = listIds(500, `k:{${tag}}`).map((key) => [key, 10] as const);
      await a.setMany(pairs, { bucket: 'lww', acks: 2 });
      await a.sadd('big', listIds(1000, tag), { bucket: 'set' });
    }
    await Promise.all(listIds(200, 's:').map((key) => a.sadd(key, ['m'], { bucket: 'set' })));

    const report = await du(c);
    expect(report.buckets).toMatchObject([
      { bucket: 'set', keys: 201, prefixes: [{ prefix: 's:', keys: 200 }] },
      { bucket: 'lww', keys: 2500, bytes: 25_000, restricted: false },
      { bucket: 'default', keys: 0 },
    ]);
    const bytes = 5000 * ('bigv000'.length + MEMBER_OVERHEAD);
    expect(report.largestKeys[0]).toEqual({ bucket: 'set', key: 'big', members: 5000, bytes });

    await c.deleteBucket('set', { force: true });
    await Promise.all([a.close(), b.close()]);
    const partial = await cli(['--url', c.url, 'du']);
    expect(partial.stderr).toContain('the sums lack the bucket lww');
    expect(partial.stdout).toContain('default');
    expect(partial.code).not.toBe(0);
  },
  SLOW_MS,
);

test(
  'a narrow token sees exactly its part, even if its grants overlap',
  async () => {
    await using fixture = new PeerFixture(SECURE);
    const peer = await fixture.open('one', { buckets: { inbox: {}, hidden: {} } });
    for (const bucket of ['default', 'inbox', 'hidden']) {
      for (const key of ['u:a:', 'u:a:1', 'u:a:2', 'u:b', 'u:b2', 'v']) await peer.set(key, 1, { bucket });
    }
    const readable = ['u:b', 'u:a:', 'u:a:1*', 'u:a:*', 'u:absent'].map((keys) => `read default:${keys}`);
    const { token } = await peer.createToken('app', { grants: [...readable, 'write inbox:*'] });
    const { fingerprint = '' } = await peer.status();
    const access = ['--token-file', fixture.write('token', token), `--fingerprint=${fingerprint}`];

    const report = await du(peer, ...access);
    expect(report.buckets).toMatchObject([{ bucket: 'default', keys: 4, bytes: 21, restricted: true }]);
    const inside = await du(peer, 'u:a:2', ...access);
    expect(inside.buckets).toMatchObject([{ keys: 1, restricted: false }]);
    const outside = await cli(['--url', peer.url, 'du', 'v', ...access]);
    expect(outside.stderr).toContain('FORBIDDEN');
  },
  SLOW_MS,
);
