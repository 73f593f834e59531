import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { getOutcomeCode, waitForLeader, openVoters } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LINEARIZABLE = { consistency: 'linearizable' } as const;
const fixture = new PeerFixture();
let peers: Peer[];
let first: Peer;
let follower: Peer;
/** This peer is not a voter. */
let outsider: Peer;

beforeAll(async () => {
  peers = await openVoters(fixture, 4);
  [first, follower, , outsider] = peers as [Peer, Peer, Peer, Peer];
});
afterAll(() => fixture.close());

test("the bucket's internal keys are hidden from all reads", async () => {
  await follower.set('a', 1, { idempotencyKey: 'own' });
  using snapshot = await first.snapshot();
  for (const reader of [first, snapshot]) {
    expect(await Array.fromAsync(reader.keys({ reverse: true }))).toEqual(['a']);
    expect(await reader.get('\0leader')).toBeUndefined();
  }
  for await (const { key, upToDate } of first.changes({ since: 'start' })) {
    if (upToDate) break;
    expect(key).toBe('a');
  }
  expect((await first.explain('\0leader')).writes).toEqual([]);
  expect((await first.explain('a')).writes).toMatchObject([{ time: null, received: { via: 'committed' } }]);
  expect((await first.buckets())['default']?.keys).toBe(1);
});

test('exactly one concurrent conditional write wins, and every peer reads its value', async () => {
  const codes = await Promise.all(
    peers.map((peer) => getOutcomeCode(peer.set('seat', peer.name, { ifVersion: null }))),
  );
  expect(codes.toSorted()).toEqual([
    'PRECONDITION_FAILED',
    'PRECONDITION_FAILED',
    'PRECONDITION_FAILED',
    'done',
  ]);
  const winner = peers[codes.indexOf('done')];
  for (const peer of peers) expect(await peer.get('seat')).toBe(winner?.name);
});

test('a connected voter cannot be evicted', async () => {
  await eventually('all voters are linked', async () => {
    const { voters } = await first.voters();
    return voters.filter(({ linked }) => linked).length === 3;
  });
  expect(await getOutcomeCode(first.removePeer('node3', { evict: true }))).toBe('INVALID_STATE');
});

test('a linearizable read on any peer sees the last transaction', async () => {
  for (let n = 0; n < 8; n++) {
    const x = n;
    const y = -(n + 1);
    await first.setMany([
      ['x', x],
      ['y', y],
    ]);
    const reader = peers[n % peers.length];
    expect(await reader?.getMany(['x', 'y'], LINEARIZABLE)).toEqual([x, y]);
  }
});

test('counters, sets, bytes, tags and TTLs are forwarded to the leader', async () => {
  const sums = await Promise.all(peers.map(async (peer) => (await peer.incr('n')).value));
  expect(sums.toSorted()).toEqual([1, 2, 3, 4]);
  expect(await follower.sadd('s', ['c', 'b', 'a'])).toBe(3);
  expect(await outsider.srem('s', ['b', 'z'])).toBe(1);
  expect(await Array.fromAsync(follower.smembers('s', LINEARIZABLE))).toEqual(['a', 'c']);
  await follower.set('bytes', Uint8Array.of(0, 255));
  const bytes = (await follower.get<Uint8Array>('bytes')) ?? [];
  expect([...bytes]).toEqual([0, 255]);
  await first.set('page:1', 1, { tags: ['t'] });
  expect(await outsider.invalidate({ tag: 't' })).toBe(1);
  await first.set('page:2', 1, { tags: ['t'] });
  expect(await outsider.clear({ prefix: 'page:' })).toBe(1);
  await follower.set('brief', 1, { ttlMs: 60_000 });
  const changes = first.watch({ prefix: 'brief' });
  await follower.touch('brief', { ttlMs: 100 });
  for await (const { deleted } of changes) {
    if (deleted) break;
  }
  expect(await first.has('brief')).toBe(false);
});

describe('bad input', () => {
  const large = 'x'.repeat(4_500_000);

  test.each<[string, string, () => Promise<unknown>]>([
    ['a value over the size limit', 'TOO_LARGE', () => follower.set('k', large + large)],
    [
      'a transaction over the limit for uncommitted entries',
      'TOO_LARGE',
      () => follower.setMany(['1', '2'].map((key) => [key, large] as const)),
    ],
    ['an internal key', 'KEY_INVALID', () => follower.set('\0voters', [])],
    ['sadd on a binary value', 'VALUE_INVALID', () => follower.sadd('bytes', 'a')],
    [
      'a linearizable read in a bucket without a leader',
      'UNSUPPORTED_BY_POLICY',
      () => first.get('k', { bucket: 'plain', ...LINEARIZABLE }),
    ],
    ['a duplicate voter', 'ARGUMENT_INVALID', () => follower.setVoters(['node1', 'node2', first.url])],
    ['an unknown voter', 'NOT_FOUND', () => follower.setVoters(['127.0.0.1:1'])],
    [
      'quorum recovery while all voters are up',
      'INVALID_STATE',
      () => first.recoverQuorum({ bucket: 'default', acceptDataLoss: true }),
    ],
    [
      'quorum recovery without acceptDataLoss',
      'ARGUMENT_INVALID',
      () => first.recoverQuorum({ bucket: 'default' } as never),
    ],
    [
      'a config with a duplicate voter',
      'CONFIG_INVALID',
      () => fixture.openWith({ buckets: { b: { policy: 'leader', voters: [1, 'localhost:1'] } } }),
    ],
  ])('%s fails with %s', async (_what, code, act) => expect(await getOutcomeCode(act())).toBe(code));

  test('two clusters that were bootstrapped separately do not merge', async () => {
    await using one = (await openVoters(fixture, 1))[0];
    await using other = (await openVoters(fixture, 1))[0];
    await Promise.all([one.set('k', 'one'), other.set('k', 'other')]);
    await one.addPeer(other.url);
    const refusal = await eventually('the bucket is rejected', async () => {
      const status = await one.status();
      return status.peers[0]?.refused?.['default'];
    });
    expect(refusal).toMatch(/bootstrapped twice/);
    expect(await one.get('k', LINEARIZABLE)).toBe('one');
    expect(await other.get('k', { consistency: 'stale' })).toBe('other');
    await expect(other.set('k', 'again', { timeoutMs: 200 })).rejects.toMatchObject({
      code: 'NOT_LEADER',
      hint: expect.stringContaining('bootstrapped twice'),
    });
  });
});

test('voters can be changed from any peer, and an even number of voters causes a warning', async () => {
  const four = await outsider.setVoters(['node1', follower.url, 'node3', outsider.id]);
  expect(four.warning).toMatch(/^4 voters .*5 voters: quorum 3/);
  const three = await follower.setVoters(['node2', 'node3', 'node4']);
  expect(three.voters.map(({ name }) => name)).toEqual(['node2', 'node3', 'node4']);
  await waitForLeader(peers.slice(1));
});

test('an idempotent write is applied once, even when retried on the next leader', async () => {
  const leader = await waitForLeader(peers.slice(1));
  const before = await leader.incr('paid', 5, { idempotencyKey: 'order-7' });
  await leader.close();
  const next = await waitForLeader(peers.filter((peer) => peer !== leader));
  expect(await next.incr('paid', 5, { idempotencyKey: 'order-7' })).toEqual(before);
  expect(await next.get('paid', LINEARIZABLE)).toBe(5);
});
