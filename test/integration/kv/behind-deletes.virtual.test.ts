/** A tombstone stays until every member has it. Reads must not pay for it again and again. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { SlotTable } from '../../../src/storage/index/slot-table.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture({ buckets: { sets: { policy: 'set' } } });
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

const NAMES = Array.from({ length: 10_000 }, (_, i) => `job:${String(i).padStart(5, '0')}`);

test.each([false, true])('a listing skips deleted keys in blocks, with reverse: %s', async (reverse) => {
  const peer = await fixture.openWith();
  await peer.setMany(NAMES.map((key) => [key, 1]));
  const kept = reverse ? 'job:00000' : 'job:09999';
  await peer.batch(NAMES.filter((key) => key !== kept).map((key) => ({ key, deleted: true })));
  const readFirst = () => peer.keys({ limit: 1, reverse }).toArray();
  expect(await readFirst()).toEqual([kept]);
  const visit = jest.spyOn(SlotTable.prototype, 'check');
  expect(await readFirst()).toEqual([kept]);
  expect(visit.mock.calls.length).toBeLessThan(NAMES.length / 4);

  await peer.set('job:05000', 1);
  await peer.set('job:07000+', 1);
  expect(await peer.count()).toBe(3);
});

test('a set skips its removed members in blocks, and finds one that returns', async () => {
  const sets = (await fixture.openWith()).bucket('sets');
  await sets.sadd('queue', NAMES);
  await sets.srem('queue', NAMES.slice(0, -1));
  expect(await sets.scard('queue')).toBe(1);
  const visit = jest.spyOn(SlotTable.prototype, 'check');
  expect(await sets.has('queue')).toBe(true);
  expect(visit.mock.calls.length).toBeLessThan(NAMES.length / 4);

  await sets.sadd('queue', 'job:05000');
  expect(await sets.get('queue')).toEqual(['job:05000', 'job:09999']);
});
