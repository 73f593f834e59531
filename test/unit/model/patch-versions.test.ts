import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { type Entry, sealEntry } from '../../../src/model/entry.ts';
import type { EntryMeta } from '../../../src/model/entry-metadata.ts';
import { getChangeTime, rankPatch } from '../../../src/model/patch-versions.ts';
import { lww } from '../../../src/model/policies/lww.ts';
import { comparePrecedence, toVersionRef } from '../../../src/model/renewals-and-invalidations.ts';
import { createStamp, STAMP_ZERO } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';

const writerId = 'w'.repeat(21) as WriterId;

const createEntry = (seq: number, meta?: EntryMeta): Entry =>
  sealEntry({ writerId, seq, stamp: createStamp(1000, seq), key: 'key', value: '{}', meta });

test('each patch outranks the last one, even if the clock goes back', () => {
  const first = createEntry(2, rankPatch(createEntry(1), 5000));
  const second = createEntry(3, rankPatch(first, 4000));
  expect(comparePrecedence(second, first)).toBeGreaterThan(0);
  expect(getChangeTime(second)).toBe(5000);
});

test('patches and renewals name the set that they follow, so that a peer notices its collection', () => {
  const set = createEntry(1);
  const patched = createEntry(2, rankPatch(set, 5000));
  const writer = { writerId, firstSeq: 1, vector: new VersionVector(), droppedUpTo: STAMP_ZERO };
  const renewed = createEntry(3, lww.prepare([patched], { key: 'key', touch: true }, writer)?.meta);
  expect(rankPatch(renewed, 6000).follows).toEqual(toVersionRef(set));
});
