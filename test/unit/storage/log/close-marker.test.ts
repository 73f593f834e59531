import { expect, test } from '@jest/globals';
import type { WriterId, PeerId } from '../../../../src/model/base/ids.ts';
import { Log } from '../../../../src/storage/log/log.ts';
import { MemoryFileSystem } from '../../../../src/storage/log/memory-file-system.ts';
import { type ReplayResult, Replay } from '../../../../src/storage/log/replay.ts';

const ids = { peer: 'p'.repeat(21) as PeerId, writerId: 'o'.repeat(21) as WriterId };

function replay(fs: MemoryFileSystem): ReplayResult {
  const run = new Replay(fs).run();
  for (;;) {
    const { done, value } = run.next();
    if (done === true) return value;
  }
}

test('a close marker is ignored once a later segment exists, even an unreadable one', async () => {
  const fs = new MemoryFileSystem();
  const failed = (error: unknown): never => {
    throw error;
  };
  await new Promise((closed) => {
    const closeOnceOpen = (): void => log.close(closed);
    const log = new Log(fs, replay(fs), ids, { failed }, closeOnceOpen);
  });
  expect(replay(fs)).toMatchObject({ isUntouched: true, ids, next: 2 });
  fs.create('2.log');
  expect(replay(fs)).toMatchObject({ isUntouched: false, ids, next: 3 });
});
