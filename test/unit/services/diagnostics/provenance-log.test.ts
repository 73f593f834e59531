import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, test } from '@jest/globals';
import { ProvenanceLog } from '../../../../src/services/diagnostics/provenance-log.ts';
import type { BucketName, WriterId, PeerId } from '../../../../src/model/base/ids.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import type { CellUpdate, ChangeSource } from '../../../../src/replica/core/inputs-and-effects.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { FileRemovedError } from '../../../../src/storage/log/file-system.ts';

const BUCKET = 'default' as BucketName;
const WRITER_ID = 'writer-00000000000000' as WriterId;
const FROM: ChangeSource = { peer: 'peer-0000000000000000' as PeerId, via: 'delta' };

const write = (seq: number, value: string | null = `"${seq}"`, key = 'k'): Entry =>
  sealEntry({ writerId: WRITER_ID, seq, stamp: createStamp(seq), key, value });

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Returns the live heap size in bytes. */
function measureHeap(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

/**
 * Returns a function that builds a `CellUpdate` for the arrival of `entry`. `cell` is the key's new content,
 * and defaults to `entry` alone. The function remembers the previous entries of each key.
 */
function createUpdateBuilder(): (entry: Entry, cell?: readonly Entry[], from?: ChangeSource) => CellUpdate {
  const cells = new Map<string, readonly Entry[]>();
  return (entry, cell = [entry], from) => {
    const before = cells.get(entry.key) ?? [];
    cells.set(entry.key, cell);
    return { bucket: BUCKET, entry, before, cell, from };
  };
}

describe('ProvenanceLog', () => {
  test('records when and how a write arrived, even after it is replaced', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    const local = write(1);
    const remote = write(2);
    log.add(change(local), 1000);
    expect(log.findArrival(BUCKET, local)).toEqual({ at: 1000, from: undefined });
    log.add(change(remote, [remote], FROM), 2000);
    expect(log.findArrival(BUCKET, remote)).toEqual({ at: 2000, from: FROM });
    expect(log.findArrival(BUCKET, local)).toEqual({ at: 1000, from: undefined });
    expect(log.findArrival(BUCKET, write(3))).toBeUndefined();
    expect(log.findArrival('other', remote)).toBeUndefined();
    expect(log.listReplaced(BUCKET, 'never')).toEqual([]);
  });

  test('lists a replaced write that predates the log, without arrival details', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    // The first change is not added to the log, as if it had happened before the peer started.
    change(write(1));
    log.add(change(write(2)), 2000);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ seq: 1, replacedAt: 2000, arrival: undefined }]);
    log.add(change(write(3)), 3000);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ seq: 2, arrival: { at: 2000 } }, { seq: 1 }]);
  });

  test('remembers the delete that replaced a write, because its tombstone is soon collected', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    log.add(change(write(1)), 1000);
    log.add(change(write(2)), 2000);
    log.add(change(write(3, null)), 3000);
    const [deleted, overwritten] = log.listReplaced(BUCKET, 'k');
    expect(deleted?.deletedBy).toEqual({ writerId: WRITER_ID, seq: 3, stamp: createStamp(3) });
    expect(overwritten?.deletedBy).toBeUndefined();
  });

  test('lists siblings that predate the log only if they were replaced', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    const a = write(1);
    const b = write(2);
    const c = write(3);
    change(b, [a, b]);
    log.add(change(c, [b, c]), 1000);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ seq: 1 }]);
  });

  test('keeps the last five replaced writes, newest first, with their arrivals', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    for (let seq = 1; seq <= 8; seq++) log.add(change(write(seq), [write(seq)], FROM), 100 * seq);
    const replaced = log.listReplaced(BUCKET, 'k');
    expect(replaced.map(({ seq }) => seq)).toEqual([7, 6, 5, 4, 3]);
    expect(replaced.map(({ replacedAt }) => replacedAt)).toEqual([800, 700, 600, 500, 400]);
    expect(replaced[0]).toMatchObject({ stamp: createStamp(7), bytes: 3, arrival: { at: 700, from: FROM } });
  });

  test('does not list a sibling that is still current as replaced', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    const a = write(1);
    const b = write(2);
    const c = write(3);
    log.add(change(a), 1);
    log.add(change(b, [a, b]), 2);
    expect(log.listReplaced(BUCKET, 'k')).toEqual([]);
    expect(log.findArrival(BUCKET, a)).toMatchObject({ at: 1 });
    log.add(change(c, [c]), 3);
    expect(log.listReplaced(BUCKET, 'k').map(({ seq }) => seq)).toEqual([2, 1]);
  });

  test('lists a write that was removed without a successor as replaced', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    log.add(change(write(1)), 1);
    log.add(change(write(1), [], { ...FROM, via: 'repair' }), 2);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ seq: 1, replacedAt: 2 }]);
  });

  test('keeps a preview of each value, and marks deletes', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    const large = write(1, `"${'x'.repeat(5000)}"`);
    log.add(change(large), 1);
    log.add(change(write(2)), 2);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ preview: `"${'x'.repeat(199)}`, bytes: 5002 }]);
    log.add(change(write(3, null)), 3);
    log.add(change(write(4)), 4);
    expect(log.listReplaced(BUCKET, 'k')[0]).toMatchObject({ preview: null, bytes: 0 });
  });

  test('erases the previews of a key that was removed from the store without a change event', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    log.add(change(write(1)), 1);
    log.add(change(write(2)), 2);
    log.add({ ...change(write(3)), before: [] }, 3);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ seq: 1, preview: undefined, bytes: 0 }]);
  });

  test('keeps the newest writes when many are replaced at once', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    const cell = Array.from({ length: 100 }, (_, i) => write(i + 1));
    for (const [i, entry] of cell.entries()) {
      const siblings = cell.slice(0, i + 1);
      log.add(change(entry, siblings), i);
    }
    expect(log.listReplaced(BUCKET, 'k')).toEqual([]);
    log.add(change(write(101)), 101);
    expect(log.listReplaced(BUCKET, 'k').map(({ seq }) => seq)).toEqual([100, 99, 98, 97, 96]);
  });

  test('omits only the value of a write whose file was removed', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    const { writerId, seq, stamp, key, check } = write(1);
    const entry: Entry = {
      writerId,
      seq,
      stamp,
      key,
      check,
      get value(): never {
        throw new FileRemovedError('1.log');
      },
    };
    log.add(change(entry), 1);
    log.add(change(write(2)), 2);
    expect(log.listReplaced(BUCKET, 'k')).toMatchObject([{ seq: 1, preview: undefined, bytes: 0 }]);
  });

  test('does not retain the string from which a key was sliced', () => {
    const log = new ProvenanceLog();
    const before = measureHeap();
    for (let i = 0; i < 8; i++) {
      const key = `${i}`.padEnd(2 ** 24, 'x').slice(0, 30);
      const previous = write(2 * i + 1, '1', key);
      const next = write(2 * i + 2, '1', key);
      const old = Frame.of(BUCKET, [previous]).entry(0, key);
      log.add({ bucket: BUCKET, entry: next, before: [old], cell: [next], from: undefined }, 1);
    }
    // Retaining all eight strings would take 2^27 bytes. The limit is half of that, because the last string
    // may still be referenced from the stack.
    expect(measureHeap() - before).toBeLessThan(2 ** 26);
    expect(log.listReplaced(BUCKET, '0'.padEnd(30, 'x'))).toHaveLength(1);
  });

  test('keeps the last 5,000 of 15,000 arrivals, and evicts the first 5,000', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    for (let i = 0; i < 15_000; i++) log.add(change(write(i + 1, '1', `k${i}`)), i);
    const isKnown = (i: number): boolean => log.findArrival(BUCKET, write(i + 1)) !== undefined;
    for (const evicted of [0, 4_999]) expect(isKnown(evicted)).toBe(false);
    for (const kept of [10_000, 14_999]) expect(isKnown(kept)).toBe(true);
  });

  test('stores consecutive writes that arrived together as a single range', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    for (let i = 0; i < 15_000; i++) log.add(change(write(i + 1, '1', `k${i}`), undefined, FROM), 7);
    log.add(change(write(15_002)), 7);
    expect(log.findArrival(BUCKET, write(1))).toEqual({ at: 7, from: FROM });
    expect(log.findArrival(BUCKET, write(15_001))).toBeUndefined();
    expect(log.findArrival(BUCKET, write(15_002))).toEqual({ at: 7, from: undefined });
  });

  test.each([8, 6])(
    'samples a flood at time 7, still erases previews, and records again at time %i',
    (at) => {
      const log = new ProvenanceLog();
      const change = createUpdateBuilder();
      for (let seq = 1; seq < 10_010; seq++) log.add(change(write(seq)), 7);
      log.add(change(write(10_010, null)), 7);
      expect(log.listReplaced(BUCKET, 'k')[0]).toMatchObject({ seq: 10_000, preview: undefined });
      log.add(change(write(10_011)), at);
      expect(log.listReplaced(BUCKET, 'k')[0]).toMatchObject({ seq: 10_010 });
    },
  );

  test('evicts the replaced writes of a key after many other keys were overwritten', () => {
    const log = new ProvenanceLog();
    const change = createUpdateBuilder();
    // Write each key twice.
    for (let i = 0; i < 30_000; i++) {
      const entry = write(i + 1, '1', `k${Math.floor(i / 2)}`);
      log.add(change(entry), i);
    }
    const replaced = (i: number): number => log.listReplaced(BUCKET, `k${i}`).length;
    for (const evicted of [0, 4_999]) expect(replaced(evicted)).toBe(0);
    for (const kept of [10_000, 14_999]) expect(replaced(kept)).toBe(1);
  });
});
