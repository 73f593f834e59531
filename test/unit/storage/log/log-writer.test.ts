import { expect, test } from '@jest/globals';
import { ShortWriteError } from '../../../../src/storage/disk-errors.ts';
import type { IoCallback } from '../../../../src/storage/log/file-system.ts';
import { MemoryFileSystem } from '../../../../src/storage/log/memory-file-system.ts';
import { Replay } from '../../../../src/storage/log/replay.ts';
import { type DraftCheckpoint, LogWriter } from '../../../../src/storage/log/log-writer.ts';

/** Records the writes and flushes of a log, and can fail its synchronous writes. */
class RecordingFileSystem extends MemoryFileSystem {
  readonly calls: string[] = [];
  /** The error of a synchronous write, and the number of bytes that the write leaves in the file. */
  failure: { readonly error: Error; readonly bytes: number } | undefined;

  override append(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    this.calls.push('append');
    super.append(name, parts, done);
  }

  appendAndFlush(name: string, parts: readonly Uint8Array[], done: IoCallback): void {
    this.calls.push('appendAndFlush');
    const { failure } = this;
    // Preallocated zeros follow the bytes of the failed write.
    const written = failure ? [new Uint8Array(4096).fill(1, 0, failure.bytes)] : parts;
    super.append(name, written, () => done(failure?.error));
  }

  override flush(name: string, done: IoCallback): void {
    this.calls.push('flush');
    super.flush(name, done);
  }
}

type State = 'written' | 'flushed';

async function openWriter(onFailed: (isUnreliable: boolean) => void = () => undefined): Promise<{
  fs: RecordingFileSystem;
  commit: (...states: State[]) => Promise<unknown>;
}> {
  const fs = new RecordingFileSystem();
  const { value: contents } = new Replay(fs).run().next();
  if (!contents) throw new Error('replay of an empty disk must finish in one step');
  const writer = new LogWriter(fs, contents, Infinity, (_, isUnreliable) => onFailed(isUnreliable));
  const when = (state: State): Promise<void> => new Promise((done) => writer.when(state, done));
  writer.begin(1, {} as DraftCheckpoint);
  await when('flushed');
  fs.calls.length = 0;
  const commit = (...states: State[]): Promise<unknown> =>
    Promise.all(
      states.map((state) => {
        writer.change([], {});
        return when(state);
      }),
    );
  return { fs, commit };
}

test('commits that all wait for a flush share one synchronous write', async () => {
  const { fs, commit } = await openWriter();
  await commit('flushed', 'flushed');
  await commit('flushed');
  expect(fs.calls).toEqual(['appendAndFlush', 'appendAndFlush']);
});

test('a commit that does not wait for a flush gets a plain write', async () => {
  const { fs, commit } = await openWriter();
  await commit('flushed', 'written');
  expect(fs.calls).toEqual(['append', 'flush']);
});

test('a write after unflushed bytes is followed by a flush of the whole file', async () => {
  const { fs, commit } = await openWriter();
  await commit('written');
  await commit('flushed');
  await commit('flushed');
  expect(fs.calls).toEqual(['append', 'append', 'flush', 'appendAndFlush']);
});

const systemError = (code: string): Error => Object.assign(new Error(code), { code });

test.each<[situation: string, error: Error, bytesInFile: number, isUnreliable: boolean]>([
  ['a full disk rejects it', systemError('ENOSPC'), 0, false],
  ['a full disk accepts a part of it', new ShortWriteError(10, 32), 10, false],
  ['its flush reports a full disk', systemError('ENOSPC'), 32, true],
  ['the flush of its second part fails', new ShortWriteError(10, 32), 32, true],
  ['the disk fails', systemError('EIO'), 0, true],
])('a synchronous write reports whether the log is unreliable when %s', async (_, error, bytes, expected) => {
  let report: (isUnreliable: boolean) => void;
  const reported = new Promise((resolve) => {
    report = resolve;
  });
  const { fs, commit } = await openWriter((isUnreliable) => report(isUnreliable));
  fs.failure = { error, bytes };
  void commit('flushed');
  expect(await reported).toBe(expected);
});
