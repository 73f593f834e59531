import { expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { openMemory } from '../../../src/storage/open-store.ts';
import { StallableDisk } from '../../tools/stallable-disk.ts';

test.each([
  ['EIO', 'DISK_FAILED'],
  ['ENOSPC', 'DISK_FULL'],
])('close() maps a %s error from writing the close marker to %s', async (system, code) => {
  const disk = new StallableDisk();
  const readable = await openMemory(nanoid, disk);
  const store = await readable.begin();
  disk.fail(system);
  await expect(store.close()).rejects.toMatchObject({ code });
});
