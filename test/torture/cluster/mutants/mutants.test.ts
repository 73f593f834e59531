import { expect, test } from '@jest/globals';
import { patchSources } from '../../../simulation/source-patches.ts';
import { MUTANTS } from './mutants.ts';

test.each(MUTANTS)('the patch of "$name" matches the source', ({ patch }) => {
  expect(patchSources([patch]).size).toBe(1);
});
