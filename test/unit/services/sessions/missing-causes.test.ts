import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import type { Cause } from '../../../../src/model/entry-metadata.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { BucketState } from '../../../../src/replica/core/bucket-state.ts';
import type { ChangeList } from '../../../../src/replica/core/inputs-and-effects.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';
import { MissingCauses } from '../../../../src/services/sessions/missing-causes.ts';

const NOW = 1_700_000_000_000;
const CAUSE: Cause = ['a' as WriterId, 1, 3, NOW];
const ENTRY = { writerId: 'b' as WriterId, seq: 1, stamp: createStamp(NOW), meta: { causes: [CAUSE] } };
const ARRIVAL = { bucket: 'default', from: {}, changes: [{ entry: ENTRY }] } as unknown as ChangeList;

/** @param stored the entries that the store held when it was opened */
function open(stored: object[] = []) {
  const bucket = { name: 'default', vector: VersionVector.fromDots([ENTRY]) } as BucketState;
  const engine = { state: { view: { dots: () => stored } }, buckets: () => [bucket], now: () => NOW };
  return { bucket, missing: new MissingCauses(engine as unknown as Engine) };
}

test('a scan depends on the causes of a write that has arrived before them', () => {
  const { bucket, missing } = open();
  missing.recordChanges(ARRIVAL);
  expect(missing.list(bucket)).toEqual([CAUSE]);
});

test('it does so after a restart too', () => {
  const { bucket, missing } = open([ENTRY]);
  expect(missing.list(bucket)).toEqual([CAUSE]);
});

test('a cause that this peer has is not tracked', () => {
  const { bucket, missing } = open();
  bucket.vector.add('a' as WriterId, 1, 3);
  missing.recordChanges(ARRIVAL);
  expect(missing.list(bucket)).toEqual([]);
});
