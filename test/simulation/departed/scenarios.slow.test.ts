import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong, longTest } from '../../tools/long.ts';
import { patchSources } from '../source-patches.ts';
import { MUTANTS } from './mutants.ts';
import { SCENARIOS } from './scenarios.ts';

const SEEDS = isLong ? 10 : 1;
const LONG_TIMEOUT_MS = 1_200_000;

async function simulate(...args: string[]): Promise<string> {
  const argv = [join(import.meta.dirname, 'main.ts'), ...args];
  const { stdout } = await promisify(execFile)(process.execPath, argv);
  return stdout;
}

test.each(Object.entries(SCENARIOS))('%s', (_name, run) => {
  for (let seed = 1; seed <= SEEDS; seed++) expect(() => run(seed)).not.toThrow();
});

test.each(MUTANTS)('the patch of the mutant "$name" matches the source', ({ patch }) => {
  expect(patchSources([patch]).size).toBe(1);
});

longTest(
  'every mutant is found',
  async () => {
    expect(await simulate('--mutants')).not.toContain('NOT FOUND');
  },
  LONG_TIMEOUT_MS,
);

longTest(
  'the cost of a replacement does not grow',
  async () => {
    expect(await simulate()).toContain('10000 replacements');
  },
  LONG_TIMEOUT_MS,
);
