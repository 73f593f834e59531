import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.js';
import type { Stamp } from '../../../../src/model/timestamp.js';
import { VersionVector } from '../../../../src/model/vector/version-vector.js';
import type { BucketState } from '../../../../src/replica/core/bucket-state.js';
import type { Engine } from '../../../../src/runtime/engine.js';
import { isAtOrBefore, stampRows } from '../../../../src/services/sessions/row-stamps.js';

const WRITER = 'w'.repeat(21) as WriterId;
const OTHER = 'o'.repeat(21) as WriterId;
const OF_STORED_WRITE = '-000000000005';
const ESTIMATE = '-000000000009_';
/** A scan depends on three writes of `WRITER`, and `OTHER` has replaced the last one. */
const SCAN = { storedSeq: 2, covered: [1, 3], collected: [1, 2], copy: 'serving', isScan: true };

function stampRow({ storedSeq, covered, collected, copy, isScan }: typeof SCAN): string | undefined {
  const engine = {
    state: { view: { findLastWrite: () => ({ seq: storedSeq, stamp: 5n }) } },
    placement: { getCopyState: () => copy },
    inspector: { peakStamp: 9n },
  } as unknown as Engine;
  const vector = new VersionVector([[WRITER, covered]]);
  vector.add(OTHER, 1, 1);
  const bucket = { vector, gcWatermark: new VersionVector([[WRITER, collected]]) } as BucketState;
  const row = { bucket: 'b', writerId: WRITER, seqs: [1, 3] };
  const dots = new VersionVector([[WRITER, row.seqs]]);
  if (isScan) dots.merge(vector);
  return stampRows(engine, bucket, dots, [row])[0]?.stamp;
}

test.each([
  ['is in the log', { storedSeq: 3, isScan: false }, OF_STORED_WRITE],
  ['is replaced by a write that the session has', {}, OF_STORED_WRITE],
  ['is replaced by a write that the session may lack', { isScan: false }, ESTIMATE],
  ['has not arrived', { covered: [1, 2] }, ESTIMATE],
  ['may be a collected tombstone', { collected: [1, 3] }, ESTIMATE],
  ['may have been wiped', { copy: 'joining' }, ESTIMATE],
])('the timestamp of a row whose last write %s', (_, changes, expected) => {
  expect(stampRow({ ...SCAN, ...changes })).toBe(expected);
});

test.each([
  [OF_STORED_WRITE, 5n],
  [ESTIMATE, 9n],
])('%s is covered from its own time on', (rowStamp, time) => {
  expect(isAtOrBefore(rowStamp, time as Stamp)).toBe(true);
  expect(isAtOrBefore(rowStamp, (time - 1n) as Stamp)).toBe(false);
});
