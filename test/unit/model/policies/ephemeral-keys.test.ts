import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import type { Owner } from '../../../../src/model/entry-metadata.ts';
import { getVersionToInvalidate, toRecreationVersion } from '../../../../src/model/ephemeral-keys.ts';
import { lww } from '../../../../src/model/policies/lww.ts';
import type { WriteContent } from '../../../../src/model/policies/policy.ts';
import { getVersion } from '../../../../src/model/renewals-and-invalidations.ts';
import { createStamp, STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { filterVisible } from '../../../../src/model/ttl.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { LocalOp } from '../../../../src/model/write-op.ts';

const key = 'k';
const FIRST: Owner = ['first', 1];
const SECOND: Owner = ['second', 1];

/** Executes an op at `ms`, at a peer that holds `cell`. */
function write(ms: number, cell: Cell, op: LocalOp): Entry {
  const writerId = `writer-${ms}` as WriterId;
  const writer = { writerId, firstSeq: 1, vector: new VersionVector(), droppedUpTo: STAMP_ZERO };
  const content = lww.prepare(cell, op, writer, cell) as WriteContent;
  return sealEntry({ key, writerId, seq: 1, stamp: createStamp(ms), ...content });
}

function permute<T>(items: readonly T[]): T[][] {
  if (items.length < 2) return [[...items]];
  return items.flatMap((first) => {
    const remaining = items.filter((item) => item !== first);
    return permute(remaining).map((rest) => [first, ...rest]);
  });
}

/** Returns the distinct values that readers see after the entries have arrived, over all orders. */
function readInEveryOrder(entries: readonly Entry[], liveHosts = ['first', 'second']): unknown[] {
  // A read takes a clock function that also carries the set of live hosts.
  const now = Object.assign(() => 100, { liveHosts: new Set(liveHosts) });
  const values = permute(entries).map((order) => {
    let cell: Cell = [];
    for (const entry of order) cell = lww.admit(cell, entry) ?? cell;
    const [visible] = filterVisible(cell, now);
    return visible?.value ?? null;
  });
  return [...new Set(values)];
}

describe('ephemeral values', () => {
  const original = write(10, [], { key, value: '1', owner: FIRST });
  const release = (ms: number, entry: Entry): Entry =>
    write(ms, [entry], { key, invalidates: getVersion(entry), owner: FIRST });
  const recreate = (ms: number, cell: Cell): Entry =>
    write(ms, cell, { key, value: '1', owner: SECOND, recreates: toRecreationVersion(original, ms) });

  test('are visible only while their host is live, even after a touch', () => {
    const entries = [original, write(20, [original], { key, touch: true })];
    expect(readInEveryOrder(entries, ['first'])).toEqual(['1']);
    expect(readInEveryOrder(entries, [])).toEqual([null]);
  });

  test('a recreation beats a release that the former host writes later', () => {
    expect(readInEveryOrder([original, recreate(20, []), release(30, original)], ['second'])).toEqual(['1']);
  });

  test('a recreation can be released and recreated again', () => {
    const recreated = recreate(20, [original]);
    const released = release(30, recreated);
    expect(readInEveryOrder([original, recreated, released])).toEqual([null]);
    expect(readInEveryOrder([original, recreated, released, recreate(40, [released])])).toEqual(['1']);
  });

  test.each(['2', null])('a recreation loses to a write of %s that its peer has not received', (value) => {
    const later = write(15, [original], { key, value });
    expect(readInEveryOrder([original, later, release(20, original), recreate(30, [])])).toEqual([value]);
  });

  test('an invalidation beats a concurrent release and a concurrent recreation', () => {
    const invalidated = write(15, [original], { key, invalidates: getVersionToInvalidate(original) });
    expect(readInEveryOrder([original, invalidated, release(20, original), recreate(30, [])])).toEqual([
      null,
    ]);
  });

  test('a recreation is rejected after an invalidation, and after a delete of the released key', () => {
    const invalidated = write(20, [original], { key, invalidates: original });
    const deleted = write(25, [release(20, original)], { key, value: null });
    for (const entry of [invalidated, deleted]) {
      expect(() => recreate(30, [entry])).toThrow('cannot recreate');
    }
  });
});
