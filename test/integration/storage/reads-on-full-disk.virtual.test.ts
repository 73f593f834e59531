import { afterEach, expect, jest, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Peer, RumeurError } from '../../../src/index.ts';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture({ log: { level: 'fatal' } });
afterEach(() => peers.close());

afterEach(() => {
  jest.restoreAllMocks();
});

/** Refuses every write although the file system reports free space, as a quota does. */
function exceedQuota(): { attempts: number } {
  const refusals = { attempts: 0 };
  for (const method of ['append', 'appendAndFlush'] as const) {
    jest.spyOn(DiskFileSystem.prototype, method).mockImplementation((_name, _parts, done) => {
      refusals.attempts++;
      setImmediate(done, Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }));
    });
  }
  return refusals;
}

test('a read returns its value or DISK_FULL while the peer tries to resume writes', async () => {
  const peer = await peers.open('peer', { limits: { valueCacheBytes: 0 } });
  await peer.set('key', 'value');
  const refusals = exceedQuota();
  await expect(peer.set('other', 1)).rejects.toMatchObject({ code: 'DISK_FULL' });

  const outcomes = new Set<unknown>();
  while (refusals.attempts < 4) {
    outcomes.add(await peer.get('key').catch((error: unknown) => (error as RumeurError).code));
    await nextTurn();
  }
  expect(outcomes).toEqual(new Set(['value', 'DISK_FULL']));
});

/** Returns a set that a feed keeps up to date with the keys that have the prefix "key". */
function followKeys(peer: Peer): Set<string> {
  const keys = new Set<string>();
  const follow = async (): Promise<void> => {
    for await (const { key, value } of peer.changes({ prefix: 'key', since: 'start' })) {
      if (key === undefined) continue;
      if (value === undefined) keys.delete(key);
      else keys.add(key);
    }
  };
  // The feed ends when the peer closes.
  follow().catch(() => undefined);
  return keys;
}

test('a feed reports the keys that expire while the peer tries to resume writes', async () => {
  // The peer's clock stands still until the disk is full, so that no key expires earlier.
  let pausedAt: number | undefined = Date.now();
  let pausedMs = 0;
  const clock = (): number => pausedAt ?? Date.now() - pausedMs;
  const peer = await peers.open('peer', { buckets: { other: {} } }, { clock });
  // One key expires in each millisecond, until after the second attempt to resume writes.
  const ttls = Array.from({ length: 2000 }, (_, index) => index + 1);
  await Promise.all(ttls.map((ttlMs) => peer.set(`key${ttlMs}`, true, { ttlMs })));
  const keys = followKeys(peer);
  await eventually('the feed has the keys', () => keys.size > 0);

  exceedQuota();
  // This write is lost, so it goes to another bucket. If the feed's cursor included it, the feed would end
  // with `CURSOR_EXPIRED`.
  await expect(peer.set('other', 1, { bucket: 'other' })).rejects.toMatchObject({ code: 'DISK_FULL' });
  pausedMs = Date.now() - pausedAt;
  pausedAt = undefined;
  await eventually('the feed has reported all expiries', () => keys.size === 0);
});

test('a feed reports a key that expires just as the peer resumes writes', async () => {
  const ttlMs = 60_000;
  let skippedMs = 0;
  const peer = await peers.open('peer', {}, { clock: () => Date.now() + skippedMs });
  await peer.set('key', true, { ttlMs });
  const refusals = exceedQuota();
  await expect(peer.set('other', 1)).rejects.toMatchObject({ code: 'DISK_FULL' });
  await eventually('an attempt to resume has failed', () => refusals.attempts > 2);
  const keys = followKeys(peer);
  await eventually('the feed has the key', () => keys.size > 0);

  jest.restoreAllMocks();
  await eventually('the peer is writable', () => peer.set('other', 1));
  skippedMs = ttlMs;
  // The read makes the peer load its TTLs again, before their timer has fired.
  expect(await peer.get('key')).toBeUndefined();
  await eventually('the feed has reported the expiry', () => keys.size === 0);
});
