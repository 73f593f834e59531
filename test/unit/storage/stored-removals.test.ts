import { expect, test } from '@jest/globals';
import { DEFAULT_BUCKET as bucket, type WriterId } from '../../../src/model/base/ids.ts';
import { MAX_REMOVALS, type Removal, type RemovalList } from '../../../src/model/removal.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { RemovalHistory } from '../../../src/replica/state/removal-history.ts';
import { StoredRemovals } from '../../../src/storage/metadata/stored-removals.ts';
import fc from '../../tools/properties.ts';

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

test('the store has every removal since the last compaction, or reports it as forgotten, and has no earlier key', async () => {
  const step = fc.constantFrom('store', 'compact', 1, 3, MAX_REMOVALS / 2);
  const property = fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
    const gcWatermark = new VersionVector();
    const history = new RemovalHistory(gcWatermark);
    const stored = new StoredRemovals();
    let lastSeq = 0;
    let compactedSeq = 0;
    for (const action of [...steps, 'store']) {
      if (action === 'store') stored.apply({ bucket, ...history.takeChange() }, 1);
      if (action === 'compact') {
        history.keepOnlyInMemory();
        compactedSeq = lastSeq;
      }
      if (typeof action !== 'number') continue;
      gcWatermark.add('w' as WriterId, 1, lastSeq + action);
      for (let i = 1; i <= action; i++) history.add(remove(lastSeq + i));
      lastSeq += action;
    }
    const { removals, forgotten: summary } = stored.get(bucket) as RemovalList;
    expect(removals.filter(({ seq }) => seq <= compactedSeq)).toHaveLength(0);
    const known = VersionVector.fromDots(removals);
    known.merge(summary.dots);
    expect(known.count()).toBe(lastSeq);
  });
  await fc.assert(property, { numRuns: 40 });
});
