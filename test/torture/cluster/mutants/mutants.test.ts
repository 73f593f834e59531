import { expect, test } from '@jest/globals';
import { patchSources } from '../../../simulation/source-patches.js';
import { ROOT } from '../../../tools/markdown.js';
import { MUTANTS } from './mutants.js';

test.each(MUTANTS)('the patch of "$name" matches the source', ({ patch }) => {
  expect(patchSources(ROOT, [patch]).size).toBe(1);
});
