import { expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { CorruptionError } from '../../../../src/storage/log/corruption.js';
import { Replay } from '../../../../src/storage/log/replay.js';
import { openMemory } from '../../../../src/storage/open-store.js';
import { runCooperatively } from '../../../../src/storage/cooperative-run.js';
import { HeldDisk } from '../../../tools/held-disk.js';

/** The files of a log that was closed in order twice. */
async function closedTwice(): Promise<HeldDisk> {
  const disk = new HeldDisk();
  for (let life = 0; life < 2; life++) await (await (await openMemory(nanoid, disk)).begin()).close();
  expect([...disk.list()].sort()).toEqual(['1.log', '2.closed', '2.log']);
  return disk;
}

test('a newest segment that is gone is damage where its closing was noted, and else an older end of the log', async () => {
  const disk = await closedTwice();
  disk.remove(['2.log']);
  await expect(runCooperatively(new Replay(disk).run(false))).rejects.toThrow(CorruptionError);
  disk.remove(['2.closed']);
  expect((await runCooperatively(new Replay(disk).run(false))).segments).toEqual([[1, expect.any(Number)]]);
});

test('so it is under a name that is not its own', async () => {
  const disk = await closedTwice();
  disk.create('3.log');
  disk.append('3.log', [disk.read('2.log', 0, 10_000)], () => undefined);
  disk.remove(['2.log']);
  await expect(runCooperatively(new Replay(disk).run(false))).rejects.toThrow('2.log is gone');
});
