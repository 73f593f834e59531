import { execFileSync, spawnSync } from 'node:child_process';
import { describe, expect, test } from '@jest/globals';
import { lockDirectory } from '../../../src/storage/lock/directory-lock.ts';
import { requireProgram } from '../../tools/programs.ts';
import { SmallDisk } from '../../tools/small-disk.ts';
import { folder, hold, inUseBy } from '../../unit/storage/lock-holders.ts';

const apart = [requireProgram('unshare'), '--map-root-user', '--net'];
const canUnshare = spawnSync('unshare', [...apart.slice(1), 'true']).status === 0;
const testWithNamespaces = canUnshare ? test : test.skip;
const describeWithDisk = SmallDisk.canMount() ? describe : describe.skip;

describe('the directory lock', () => {
  testWithNamespaces('is visible from a container with its own network namespace', async () => {
    const child = await hold(folder(), apart);
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy(`process ${child.process.pid}`));
  });
});

describeWithDisk('a disk', () => {
  const withDisk = async (run: (disk: SmallDisk) => Promise<void>): Promise<void> => {
    const disk = SmallDisk.mount(1);
    try {
      await run(disk);
    } finally {
      disk.unmount();
    }
  };

  test('needs no lock if it is read-only', () =>
    withDisk(async (disk) => {
      const holder = await hold(disk.path);
      await holder.kill();
      disk.remount('ro');
      const locks = await Promise.all([lockDirectory(disk.path), lockDirectory(disk.path)]);
      expect(locks.map(({ isReadOnly }) => isReadOnly)).toEqual([true, true]);
      for (const lock of locks) await lock.release();
    }));

  test('can be locked if it is full', () =>
    withDisk(async (disk) => {
      // Allow only one inode, which the root directory already uses. No folder or socket can then be created.
      execFileSync('mount', ['-o', 'remount,nr_inodes=1', disk.path]);
      const child = await hold(disk.path);
      await expect(lockDirectory(disk.path)).rejects.toMatchObject(
        inUseBy(`process ${child.process.pid}`, disk.path),
      );
    }));
});
