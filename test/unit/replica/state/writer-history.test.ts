import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.js';
import { VersionVector } from '../../../../src/model/vector/version-vector.js';
import type { StoredState } from '../../../../src/replica/state/store-interface.js';
import { hasUnrecordedDrop, WriterHistory } from '../../../../src/replica/state/writer-history.js';

test('a dropped copy without a history costs one writer id, not one at each start', () => {
  const writerId = 'writer-one-writer-001' as WriterId;
  const dropped = { vector: new VersionVector(), copy: { state: 'dropped' } };
  const stored = { buckets: new Map([['orders', dropped]]) } as unknown as StoredState;
  expect(hasUnrecordedDrop(stored)).toBe(true);
  const writerHistory = new WriterHistory(stored, writerId).takeChanges(writerId);
  expect(hasUnrecordedDrop({ ...stored, writerHistory })).toBe(false);
});
