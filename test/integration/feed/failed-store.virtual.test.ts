/** A store that is reopened after a failed flush can read writes that are not on disk. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { MemoryFileSystem } from '../../../src/storage/log/memory-file-system.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { collect } from '../failover/helpers.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

afterEach(() => {
  jest.restoreAllMocks();
});

test('a durable consumer receives no write from a failed store until the store has recovered', async () => {
  await using peer = await fixture.openWith({ storage: 'memory' });
  const { cursor } = await peer.retainChanges('index');
  const flush = jest.spyOn(MemoryFileSystem.prototype, 'flush').mockImplementation((_name, done) => {
    setImmediate(done, Object.assign(new Error('injected by the test'), { code: 'EIO' }));
  });
  await eventually('the store is read-only, and has the write', async () => {
    await expect(peer.set('city', 'Lyon')).rejects.toMatchObject({ code: 'DISK_FAILED' });
    return peer.has('city');
  });

  const consumer = collect(peer.changes({ since: cursor }));
  const feed = collect(peer.changes({ since: 'start' }));
  await eventually('an ordinary feed is up to date', () => feed.items.some(({ upToDate }) => upToDate));
  expect(consumer.items).toEqual([]);

  flush.mockRestore();
  await eventually('the consumer has the write', () => consumer.items.some(({ key }) => key === 'city'));
}, 60_000);
