import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { fww } from '../../../../src/model/policies/fww.ts';
import { lww } from '../../../../src/model/policies/lww.ts';
import { type Stamp, STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

const writerId = 'o'.repeat(21) as WriterId;
const state = { writerId, firstSeq: 1, vector: new VersionVector(), droppedUpTo: STAMP_ZERO };
const write = (stamp: bigint, value: string | null) =>
  sealEntry({ key: 'k', writerId, seq: Number(stamp), stamp: stamp as Stamp, value });
const PUT = { key: 'k', value: '1' };
const REMOVE = { key: 'k', value: null };
const context = { dots: new VersionVector(), stamp: 0n as Stamp };
const refused = (code: string): object => expect.objectContaining({ code });

describe('lww', () => {
  test('a write needs a later stamp than both the entry that it replaces and any garbage-collected tombstone', () => {
    const later = { ...state, droppedUpTo: 5n as Stamp };
    expect(lww.prepare([], PUT, later)).toEqual({ value: PUT.value, above: 5n });
    expect(lww.prepare([write(3n, PUT.value)], PUT, later)).toEqual({ value: PUT.value, above: 3n });
    expect(lww.prepare([write(7n, null)], PUT, state)).toEqual({ value: PUT.value, above: 7n });
    expect(lww.rewrite(write(7n, PUT.value), state)).toEqual({ value: PUT.value, above: 7n });
  });

  test('a delete writes a tombstone even if the key has no value', () => {
    expect(lww.prepare([], REMOVE, state)).toMatchObject({ value: null });
    expect(lww.prepare([write(1n, null)], REMOVE, state)).toEqual({ value: null, above: 1n });
    expect(lww.prepare([write(1n, PUT.value)], REMOVE, state)).toEqual({ value: null, above: 1n });
  });
});

describe('fww', () => {
  test('keeps the first write, and rejects later writes and deletes', () => {
    expect(fww.prepare([], PUT, state)).toEqual({ value: PUT.value });
    expect(() => fww.prepare([write(1n, PUT.value)], PUT, state)).toThrow(refused('EXISTS'));
    // A tombstone also blocks the write. Otherwise the write would be acknowledged and then discarded,
    // because the older tombstone wins under `fww`.
    expect(() => fww.prepare([write(1n, null)], PUT, state)).toThrow(refused('EXISTS'));
    expect(() => fww.prepare([write(1n, PUT.value)], REMOVE, state)).toThrow(
      refused('UNSUPPORTED_BY_POLICY'),
    );
    expect(() => fww.prepare([], REMOVE, state)).toThrow(refused('UNSUPPORTED_BY_POLICY'));
  });

  test('an older write wins even if it arrives later', () => {
    const early = write(1n, PUT.value);
    const late = write(2n, PUT.value);
    expect(fww.admit([late], early)).toEqual([early]);
    expect(fww.admit([early], late)).toBeUndefined();
    expect(fww.rewrite(late, state)).toEqual({ value: PUT.value });
  });
});

test.each([lww, fww])('$name rejects increments and contexts', (policy) => {
  expect(() => policy.prepare([], { key: 'k', increment: 1 }, state)).toThrow(
    refused('UNSUPPORTED_BY_POLICY'),
  );
  expect(() => policy.prepare([], { ...PUT, context }, state)).toThrow(refused('UNSUPPORTED_BY_POLICY'));
});
