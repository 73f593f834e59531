import { expect, jest, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import { CorruptionError } from '../../../../src/storage/log/corruption-error.ts';
import { RecordReader } from '../../../../src/storage/log/record-codec.ts';
import { Replay } from '../../../../src/storage/log/replay.ts';
import { openMemory } from '../../../../src/storage/open-store.ts';
import { runCooperatively } from '../../../../src/storage/run-cooperatively.ts';
import { StallableDisk } from '../../../tools/stallable-disk.ts';

/** Returns the files of a log that was opened and cleanly closed twice. */
async function closedTwice(): Promise<StallableDisk> {
  const disk = new StallableDisk();
  for (let run = 0; run < 2; run++) {
    const readable = await openMemory(nanoid, disk);
    const store = await readable.begin();
    await store.close();
  }
  expect([...disk.list()].sort()).toEqual(['1.log', '2.closed', '2.log']);
  return disk;
}

const replay = (disk: StallableDisk) => runCooperatively(new Replay(disk).run());

test('a missing newest segment is reported as corruption if its close marker exists, and is ignored otherwise', async () => {
  const disk = await closedTwice();
  disk.remove(['2.log']);
  await expect(replay(disk)).rejects.toThrow(CorruptionError);
  disk.remove(['2.closed']);
  const { segments } = await replay(disk);
  expect(segments).toEqual([[1, expect.any(Number)]]);
});

test('a renamed newest segment is reported as corruption', async () => {
  const disk = await closedTwice();
  disk.create('3.log');
  disk.append('3.log', [disk.read('2.log', 0, 10_000)], () => undefined);
  disk.remove(['2.log']);
  await expect(replay(disk)).rejects.toThrow('2.log is missing');
});

test('a flushed record that was still zeros at its first read is replayed, with all later records', async () => {
  const disk = new StallableDisk();
  const readable = await openMemory(nanoid, disk);
  const store = await readable.begin();
  for (let seq = 1; seq <= 3; seq++) {
    const row = { bucket: 'default' as BucketName, writerId: nanoid<WriterId>(), intervals: [1, seq] };
    store.commit({ puts: [], vectors: [row], gcWatermarks: [], dropped: [], members: [] });
    await store.flushed();
  }
  await store.close();
  disk.remove(['1.closed']);
  const firstChangeAt = new RecordReader(disk, '1.log').read(0, 'headers')?.length ?? 0;
  const { size } = disk.identify('1.log');
  const current = Buffer.concat(Array.from({ length: size }, (_, at) => disk.read('1.log', at, 1)));
  const stale = Buffer.from(current).fill(0, firstChangeAt, firstChangeAt + 8);
  jest.spyOn(disk, 'read').mockImplementation((_name, at) => (at === 0 ? stale : current.subarray(at)));
  const { segments } = await replay(disk);
  expect(segments).toEqual([[1, size]]);
});
