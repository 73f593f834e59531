import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Peer } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';
import { codeOf, leaderOf, openVoters } from '../tools/voters.js';

const LINEARIZABLE = { consistency: 'linearizable' } as const;
let peers: Peer[];
/** `outsider` does not vote. */
let first: Peer, follower: Peer, outsider: Peer;

beforeAll(async () => {
  peers = await openVoters(4);
  [first, follower, , outsider] = peers as [Peer, Peer, Peer, Peer];
});
afterAll(() => Promise.all(peers.map((peer) => peer.close())));

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

test('what the bucket keeps for itself is shown nowhere', async () => {
  await follower.set('a', 1, { idempotencyKey: 'own' });
  using snapshot = await first.snapshot();
  for (const reader of [first, snapshot]) {
    expect(await all(reader.keys({ reverse: true }))).toEqual(['a']);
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

test('of all who want the last seat one gets it, and everybody reads who', async () => {
  const codes = await Promise.all(
    peers.map((peer) => codeOf(peer.set('seat', peer.name, { ifVersion: null }))),
  );
  expect(codes.toSorted()).toEqual([
    'PRECONDITION_FAILED',
    'PRECONDITION_FAILED',
    'PRECONDITION_FAILED',
    'done',
  ]);
  for (const peer of peers) expect(await peer.get('seat')).toBe(peers[codes.indexOf('done')]?.name);
});

test('a voter that is there is not evicted', async () => {
  await eventually(
    'all voters are linked',
    async () => (await first.voters()).voters.filter((one) => one.linked).length === 3,
  );
  expect(await codeOf(first.removePeer('node3', { evict: true }))).toBe('INVALID_STATE');
});

test('a read at the leader shows the last transaction, at any peer', async () => {
  for (let n = 0; n < 8; n++) {
    await first.setMany([
      ['x', n],
      ['y', -n - 1],
    ]);
    expect(await peers[n % 4]?.getMany(['x', 'y'], LINEARIZABLE)).toEqual([n, -n - 1]);
  }
});

test('counters, sets, bytes, tags and times to live are forwarded', async () => {
  const sums = await Promise.all(peers.map(async (peer) => (await peer.incr('n')).value));
  expect(sums.toSorted()).toEqual([1, 2, 3, 4]);
  expect([await follower.sadd('s', ['c', 'b', 'a']), await outsider.srem('s', ['b', 'z'])]).toEqual([3, 1]);
  expect(await all(follower.smembers('s', LINEARIZABLE))).toEqual(['a', 'c']);
  await follower.set('bytes', Uint8Array.of(0, 255));
  expect([...((await follower.get<Uint8Array>('bytes')) ?? [])]).toEqual([0, 255]);
  await first.set('page:1', 1, { tags: ['t'] });
  expect(await outsider.invalidate({ tag: 't' })).toBe(1);
  await first.set('page:2', 1, { tags: ['t'] });
  expect(await outsider.clear({ prefix: 'page:' })).toBe(1);
  await follower.set('brief', 1, { ttlMs: 60_000 });
  const changes = first.watch({ prefix: 'brief' });
  await follower.touch('brief', { ttlMs: 100 });
  for await (const { deleted } of changes) if (deleted) break;
  expect(await first.has('brief')).toBe(false);
});

describe('bad input', () => {
  const large = 'x'.repeat(1_000_000);

  test.each<[string, string, () => Promise<unknown>]>([
    ['a value over the bound', 'VALUE_TOO_LARGE', () => follower.set('k', large + large)],
    [
      'a transaction over that of the tail',
      'VALUE_TOO_LARGE',
      () => follower.setMany(['1', '2', '3', '4', '5'].map((key) => [key, large] as const)),
    ],
    ['a key of the bucket itself', 'KEY_INVALID', () => follower.set('\0voters', [])],
    ['members of bytes', 'VALUE_INVALID', () => follower.sadd('bytes', 'a')],
    [
      'a leader where there is none',
      'UNSUPPORTED_BY_POLICY',
      () => first.get('k', { bucket: 'plain', ...LINEARIZABLE }),
    ],
    ['a voter named twice', 'ARGUMENT_INVALID', () => follower.setVoters(['node1', 'node2', first.url])],
    ['a voter that nobody knows', 'NOT_FOUND', () => follower.setVoters(['127.0.0.1:1'])],
    [
      'a founding while all are there',
      'INVALID_STATE',
      () => first.recoverQuorum({ bucket: 'default', acceptDataLoss: true }),
    ],
    [
      'a founding that is not confirmed',
      'ARGUMENT_INVALID',
      () => first.recoverQuorum({ bucket: 'default' } as never),
    ],
    [
      'a config that names a voter twice',
      'CONFIG_INVALID',
      () => Peer.open({ port: 0, buckets: { b: { policy: 'leader', voters: [1, 'localhost:1'] } } }),
    ],
  ])('%s is %s', async (_what, code, ask) => expect(await codeOf(ask())).toBe(code));

  test('two clusters that were founded apart do not mix', async () => {
    await using one = (await openVoters(1))[0];
    await using other = (await openVoters(1))[0];
    await Promise.all([one.set('k', 'one'), other.set('k', 'other')]);
    await one.addPeer(other.url);
    expect(
      await eventually('it is refused', async () => (await one.status()).peers[0]?.refused?.['default']),
    ).toMatch(/founded twice/);
    expect([await one.get('k', LINEARIZABLE), await other.get('k', LINEARIZABLE)]).toEqual(['one', 'other']);
  });
});

test('voters are changed at any peer; an even number is warned of', async () => {
  const four = await outsider.setVoters(['node1', follower.url, 'node3', outsider.id]);
  expect(four.warning).toMatch(/^4 voters .*of 5, 3 needed/);
  const three = await follower.setVoters(['node2', 'node3', 'node4']);
  expect(three.voters.map(({ name }) => name)).toEqual(['node2', 'node3', 'node4']);
  await leaderOf(peers.slice(1));
});

test('what is asked for once is done once, also by the next leader', async () => {
  const leader = await leaderOf(peers.slice(1));
  const before = await leader.incr('paid', 5, { idempotencyKey: 'order-7' });
  await leader.close();
  const next = await leaderOf(peers.filter((peer) => peer !== leader));
  expect(await next.incr('paid', 5, { idempotencyKey: 'order-7' })).toEqual(before);
  expect(await next.get('paid', LINEARIZABLE)).toBe(5);
});
