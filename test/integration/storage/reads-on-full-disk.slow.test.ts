import { afterEach, expect, jest, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RumeurError } from '../../../src/index.js';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.js';
import { PeerFixture } from '../../tools/peer-fixture.js';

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
