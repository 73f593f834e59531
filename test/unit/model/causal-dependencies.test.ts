import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { mergeCauses } from '../../../src/model/causal-dependencies.ts';
import type { Cause } from '../../../src/model/entry-metadata.ts';

const NOW = 1_000_000;
const WRITER = 'writer' as WriterId;

test('a cause with a forged time does not shorten that of a concurrent write', () => {
  const honest: Cause = [WRITER, 1, 5, NOW];
  const forged: Cause = [WRITER, 1, 6, NOW - 599_000];
  expect(mergeCauses([[honest], [forged]], NOW)).toEqual([[WRITER, 1, 6, NOW]]);
  expect(mergeCauses([[forged], [honest]], NOW)).toEqual([[WRITER, 1, 6, NOW]]);
});
