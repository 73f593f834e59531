import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { FeedItem, Peer, RumeurError } from '../../../src/index.ts';
import { Watchers } from '../../../src/services/watch/watchers.ts';
import { call, connect, nextEvent, setReading } from '../../tools/socket-client.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
beforeEach(async () => {
  peer = await fixture.openWith({ storage: 'memory', buckets: { tags: { policy: 'set' } } });
});
afterEach(() => fixture.close());

async function readKeysUntilUpToDate(items: AsyncIterable<FeedItem>): Promise<string[]> {
  const keys: string[] = [];
  for await (const item of items) {
    if (item.upToDate) break;
    keys.push(item.key);
  }
  return keys;
}

test('a watch with since reads the change feed', async () => {
  await peer.set('before', 1);
  expect(await readKeysUntilUpToDate(peer.watch({ since: 'start' }))).toEqual(['before']);
  const bucketWatch = peer.bucket('default').watch({ since: 'start' });
  expect(await readKeysUntilUpToDate(bucketWatch)).toEqual(['before']);
});

test('a write visits the watch service only while a watch is open', async () => {
  const isWatched = jest.spyOn(Watchers.prototype, 'isWatched');
  for (const key of ['first', 'second']) {
    isWatched.mockClear();
    await peer.set('unwatched', 1);
    expect(isWatched).not.toHaveBeenCalled();
    const other = peer.watch();
    const watch = peer.watch();
    await other.return();
    await peer.set(key, 1);
    expect((await watch.next()).value).toMatchObject({ key });
    await watch.return();
  }
  isWatched.mockRestore();
});

test.each([3, 300])('a feed with a prefix misses none of %i changes among other keys', async (count) => {
  const items = peer.changes({ bucket: 'tags', prefix: 'mine', signal: AbortSignal.timeout(10_000) });
  await items.next();
  const setMembers = Array.from({ length: count }, (_, i) => `m${i}`);
  for (const key of ['before', 'mine', 'after']) await peer.sadd(key, setMembers, { bucket: 'tags' });
  for (const member of setMembers) expect((await items.next()).value).toMatchObject({ key: 'mine', member });
});

test('the feed reports an expiry once', async () => {
  const items = peer.changes({ signal: AbortSignal.timeout(10_000) });
  await items.next();
  await peer.set('session', 1, { ttlMs: 200 });
  // Skip ahead to the expiry. The write comes first, unless the key has already expired when the feed is
  // read.
  let item: FeedItem;
  do {
    item = (await items.next()).value as FeedItem;
  } while (!item.deleted);
  await peer.set('later', 2);
  expect((await items.next()).value).toMatchObject({ key: 'later' });
});

test('a watch that overflows fails with a cursor, which resumes with no gaps and few duplicates', async () => {
  const socket = await connect(peer.url, { transports: ['websocket'] });
  const byEvent: string[] = [];
  const inLoop: string[] = [];
  socket.on('change', ({ key }: { key: string }) => byEvent.push(key));
  await call(socket, 'watch');
  setReading(socket, false);
  const changes = peer.watch();
  await peer.setMany(Array.from({ length: 1000 }, (_, i) => [`small${i}`, i] as const));
  for (let i = 0; i < 70; i++) await peer.set(`large${i}`, 'x'.repeat(2 ** 20 - 2));

  const failed = nextEvent(socket, 'failed') as Promise<{ error: RumeurError }>;
  setReading(socket, true);
  const { error } = await failed;
  socket.close();
  const readChanges = async (): Promise<void> => {
    for await (const { key } of changes) inLoop.push(key);
  };
  const thrown = await readChanges().catch((reason: unknown) => reason);

  const watches = [
    { overflow: error, received: byEvent },
    { overflow: thrown as RumeurError, received: inLoop },
  ];
  for (const { overflow, received } of watches) {
    expect(overflow.code).toBe('WATCH_OVERFLOW');
    const since = String(overflow.details?.['cursor']);
    const rest = await readKeysUntilUpToDate(peer.changes({ since }));
    expect(new Set([...received, ...rest]).size).toBe(1070);
    expect(rest.length).toBeLessThanOrEqual(70);
  }
});
