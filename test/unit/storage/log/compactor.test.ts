import { expect, test } from '@jest/globals';
import { DEFAULT_BUCKET as bucket, type PeerId, type WriterId } from '../../../../src/model/base/ids.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { Log } from '../../../../src/storage/log/log.ts';
import { MemoryFileSystem } from '../../../../src/storage/log/memory-file-system.ts';
import { Replay } from '../../../../src/storage/log/replay.ts';

const ids = { peer: 'p'.repeat(21) as PeerId, writerId: 'o'.repeat(21) as WriterId };
const LIMITS = { segmentBytes: 1000, waitingBytes: 2 ** 20, slackBytes: 0, maxSegments: 2 };
const MAX_STEPS = 1000;

/** Runs the steps of compaction only when the test asks for them. */
class SteppedFileSystem extends MemoryFileSystem {
  readonly steps: (() => void)[] = [];

  override defer(run: () => void): void {
    this.steps.push(run);
  }
}

test('compaction ends when a removal history is larger than a segment', () => {
  const fs = new SteppedFileSystem();
  const { value: found, done } = new Replay(fs).run().next();
  if (done !== true) throw new Error('replay of an empty disk must finish in one step');
  const failed = (error: unknown): never => {
    throw error;
  };
  const log = new Log(fs, found, ids, { failed }, () => undefined, LIMITS);
  const added = Array.from({ length: 20 }, (_, i) => ({
    key: `${i}`.padEnd(500, 'x'),
    writerId: ids.writerId,
    seq: i + 1,
    stamp: createStamp(1),
    expiredAt: 0,
  }));
  const forgotten = { dots: new VersionVector(), expiredUpTo: 0 };
  const removalChanges = [{ bucket, added, size: added.length, forgotten }];
  for (let i = 0; i < 3; i++) {
    log.commit({ puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [], removalChanges });
  }
  const committedBytes = log.waitingBytes;

  for (let i = 0; i < MAX_STEPS; i++) fs.steps.shift()?.();

  expect(fs.steps).toHaveLength(0);
  expect(log.waitingBytes).toBeLessThan(6 * committedBytes);
});
