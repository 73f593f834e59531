import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { waitForLeader, openVoters } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peers: Peer[];
let leader: Peer;
let follower: Peer;

beforeAll(async () => {
  peers = await openVoters(fixture);
  leader = await waitForLeader(peers);
  follower = peers.find((peer) => peer !== leader) as Peer;
});

afterAll(() => fixture.close());

test('an invalidation sent to a follower does not delete an untagged value that reaches the leader first', async () => {
  for (let round = 0; round < 40; round++) {
    const key = `page:${round}`;
    const tag = `user:${round}`;
    await leader.set(key, 'tagged', { tags: [tag] });
    const invalidated = follower.invalidate({ tag });
    // Delay the competing write by one more event loop turn in each round, to try many interleavings.
    for (let turn = 0; turn < round; turn++) await new Promise(setImmediate);
    await Promise.all([invalidated, leader.set(key, 'untagged')]);
    expect(await leader.get(key, { consistency: 'linearizable' })).toBe('untagged');
  }
});

test('the first increment of a counter sets its TTL, and later increments do not extend it', async () => {
  const hit = async (): Promise<number> => (await leader.incr('hits', 1, { ttlMs: 30_000 })).value;
  expect(await hit()).toBe(1);
  const { expiresAt } = (await leader.entry('hits')) ?? {};
  expect((await follower.incr('hits', 1, { ttlMs: 90_000 })).value).toBe(2);
  expect(await leader.entry('hits', { consistency: 'linearizable' })).toMatchObject({ value: 2, expiresAt });
  await follower.touch('hits', { ttlMs: 1 });
  await eventually('the counter has expired', async () => !(await leader.has('hits')));
  expect(await hit()).toBe(1);
});
