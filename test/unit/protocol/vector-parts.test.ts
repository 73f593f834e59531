import { expect, test } from '@jest/globals';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { MAX_BUCKETS, TARGET_PART_INTERVALS } from '../../../src/protocol/limits.ts';
import { VectorParts } from '../../../src/protocol/vector-parts.ts';

test('a link keeps no more empty vectors than an honest message can have', () => {
  const parts = new VectorParts();
  const vectors = Array.from({ length: MAX_BUCKETS }, () => new VersionVector());
  const addPart = (): void => parts.add({ type: 'vectorPart', vectors });
  for (let count = 0; count < TARGET_PART_INTERVALS + MAX_BUCKETS; count += MAX_BUCKETS) addPart();
  expect(addPart).toThrow('too many vectors');
});
