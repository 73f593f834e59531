import { expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { openMemory } from '../../../src/storage/open-store.js';
import { HeldDisk } from '../../tools/held-disk.js';

test.each([
  ['EIO', 'DISK_FAILED'],
  ['ENOSPC', 'DISK_FULL'],
])('a store that cannot note that it is closed, for %s, fails with %s', async (system, code) => {
  const disk = new HeldDisk();
  const store = await (await openMemory(nanoid, disk)).begin();
  disk.fail(system);
  await expect(store.close()).rejects.toMatchObject({ code });
});
