import { expect, test } from '@jest/globals';
import { type BucketName, type PeerId, type WriterId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { FileRemovedError } from '../../../../src/storage/log/file-system.ts';
import { Log } from '../../../../src/storage/log/log.ts';
import { Replay } from '../../../../src/storage/log/replay.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { Disk } from '../../../simulation/log/disk.ts';
import { ModelStore } from '../../../simulation/log/model-store.ts';
import { FaultyFileSystem } from '../../../simulation/log/faulty-file-system.ts';
import { BatchBuilder } from '../../../simulation/log/batch-builder.ts';

const BUCKET = 'lww' as BucketName;
const ids = { peer: 'p'.repeat(21) as PeerId, writerId: 'o'.repeat(21) as WriterId };
const LIMITS = { segmentBytes: 20_000, waitingBytes: 2 ** 20, slackBytes: 10_000, maxSegments: 24 };

function openLog(limits = LIMITS) {
  const random = Random.fromNumber(1);
  const disk = new Disk(random);
  const fs = new FaultyFileSystem(disk, random, 0);
  const { value: found, done } = new Replay(fs).run().next();
  if (done !== true) throw new Error('replay of an empty disk must finish in one step');
  const failed = (error: unknown): never => {
    throw error;
  };
  const log = new Log(fs, found, ids, { failed }, () => undefined, limits);
  const model = new ModelStore();
  let seq = 0;
  const finishIo = (): void => {
    let hasPendingIo = true;
    while (hasPendingIo) hasPendingIo = fs.step();
  };
  /** Commits one value of each length. */
  const commit = (lengths: Record<string, number>): void => {
    const turn = new BatchBuilder(model, log.index);
    for (const [key, length] of Object.entries(lengths)) {
      seq++;
      const value = JSON.stringify('x'.repeat(length));
      turn.apply(BUCKET, sealEntry({ key, value, seq, writerId: ids.writerId, stamp: createStamp(seq) }));
    }
    log.commit(turn.batch());
  };
  const write = (lengths: Record<string, number>): void => {
    commit(lengths);
    log.when('flushed', () => undefined);
    finishIo();
  };
  const idle = (): void => {
    for (let second = 0; second < 5; second++) {
      log.reclaimSpace();
      finishIo();
    }
  };
  const measureFiles = (): number => [...disk.names.values()].reduce((sum, { size }) => sum + size, 0);
  return { log, fs, commit, write, idle, measureFiles };
}

test('an idle log deletes and closes the files of replaced values, even if small values share their frames', () => {
  const { log, fs, write, idle, measureFiles } = openLog();
  for (let i = 0; i < 5; i++) write({ [`large${i}`]: 30_000, [`a${i}`]: 1, [`b${i}`]: 1 });
  for (let i = 0; i < 5; i++) write({ [`large${i}`]: 1 });
  const formerFiles = fs.list();
  idle();
  expect(measureFiles()).toBeLessThan(LIMITS.slackBytes);
  expect(log.fileBytes).toBe(measureFiles());
  expect(log.index.get(BUCKET, 'a0')[0]?.value).toBe('"x"');
  for (const name of formerFiles) expect(() => fs.read(name, 0, 1)).toThrow(FileRemovedError);
});

test('the files of a snapshot count, and are deleted after it closes', () => {
  const { log, write, idle, measureFiles } = openLog();
  write({ large: 100_000, small: 1 });
  const snapshot = log.index.openSnapshot();
  write({ large: 1 });
  // This write fills a segment, whose successor lets the log delete files.
  write({ filler: LIMITS.segmentBytes });
  write({ filler: 1 });
  idle();
  expect(measureFiles()).toBeGreaterThan(100_000);
  expect(log.fileBytes).toBe(measureFiles());
  const entries = [...snapshot.read(BUCKET)].flat(2);
  expect(entries.find(({ key }) => key === 'large')?.value).toHaveLength(100_002);
  snapshot.close();
  idle();
  expect(measureFiles()).toBeLessThan(LIMITS.slackBytes);
});

test('a snapshot keeps no file that was compacted before it', () => {
  const { log, write, idle, measureFiles } = openLog();
  write({ large: 100_000, small: 1 });
  write({ large: 1 });
  expect([...log.index.listFrames(1)]).toEqual([]);
  expect(measureFiles()).toBeGreaterThan(100_000);
  log.reclaimSpace();
  const snapshot = log.index.openSnapshot();
  idle();
  expect(measureFiles()).toBeLessThan(LIMITS.slackBytes);
  expect([...snapshot.read(BUCKET)].flat(2).map(({ value }) => value)).toEqual(['"x"', '"x"']);
});

test('an idle log that cannot shrink is not rewritten again', () => {
  const { fs, write, idle } = openLog({ ...LIMITS, slackBytes: 0 });
  write({ small: 1 });
  idle();
  const files = fs.list();
  idle();
  expect(fs.list()).toEqual(files);
});

test('a purge keeps up with large writes that start after it', () => {
  const { log, fs, commit, write, measureFiles } = openLog({ ...LIMITS, segmentBytes: 1_000_000 });
  for (let i = 0; i < 60; i++) write({ [`k${i}`]: 70_000 });
  log.reclaimSpace();
  for (let i = 28; i < 60; i++) write({ [`k${i}`]: 1 });
  // The event loop turns many times during each disk operation.
  const deferred: (() => void)[] = [];
  fs.defer = (run) => void deferred.push(run);
  log.reclaimSpace();
  for (let i = 0; i < 25; i++) {
    commit({ hot: 500_000 });
    const flush = { isDone: false };
    log.when('flushed', () => {
      flush.isDone = true;
    });
    while (!flush.isDone) {
      while (deferred.length > 0) deferred.shift()?.();
      fs.step();
    }
    expect(measureFiles()).toBeLessThan(4 * log.index.liveBytes);
  }
});
