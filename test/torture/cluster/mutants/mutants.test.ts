import { expect, test } from '@jest/globals';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { patchSources } from '../../../simulation/source-patches.ts';
import { ROOT } from '../../../tools/markdown.ts';
import { MUTANTS } from './mutants.ts';

test.each(MUTANTS)('the patch of "$name" matches the source', ({ patch }) => {
  expect(patchSources([patch]).size).toBe(1);
});

test.each(MUTANTS)('"$name" names a test that exists', ({ gateTest }) => {
  expect(existsSync(join(ROOT, gateTest))).toBe(true);
});
