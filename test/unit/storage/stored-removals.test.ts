import { expect, test } from '@jest/globals';
import { DEFAULT_BUCKET as bucket, type WriterId } from '../../../src/model/base/ids.ts';
import type { Removal } from '../../../src/model/removal.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { RemovalHistory } from '../../../src/replica/state/removal-history.ts';
import { StoredRemovals } from '../../../src/storage/metadata/stored-removals.ts';

const forgotten = { dots: new VersionVector(), expiredUpTo: 0 };
const remove = (seq: number): Removal => ({
  key: `k${seq}`,
  writerId: 'w' as WriterId,
  seq,
  stamp: createStamp(seq),
  expiredAt: 0,
});

test('a change extends and trims a stored history, but not an earlier copy', () => {
  const stored = new StoredRemovals();
  stored.apply({ bucket, added: [remove(1), remove(2)], size: 2, forgotten }, 1);
  const { bytes } = stored;
  const copy = stored.findCopy(1);
  stored.apply({ bucket, added: [remove(3)], size: 2, forgotten: undefined }, 2);
  expect(stored.get(bucket)?.removals).toEqual([remove(2), remove(3)]);
  expect(stored.bytes).toBe(bytes);
  expect(copy?.added).toEqual([remove(1), remove(2)]);
});

test('a history finds both stored and new removals by their timestamp', () => {
  const history = new RemovalHistory(new VersionVector(), { removals: [remove(2), remove(1)], forgotten });
  expect(history.hasRemovalSince('k2', createStamp(2))).toBe(true);
  history.add(remove(3));
  expect(history.hasRemovalSince('k3', createStamp(3))).toBe(true);
  expect(history.hasRemovalSince('k2', createStamp(3))).toBe(false);
});
