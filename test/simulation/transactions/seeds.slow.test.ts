import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong, longTest } from '../../tools/long.ts';
import { patchSources } from '../source-patches.ts';
import { MUTANTS } from './mutants.ts';
import { runTransactionSeeds } from './run-seeds.ts';
import { TransactionSummary } from './summary.ts';

const SEEDS = isLong ? 2_000 : 200;
const MINUTES = 60_000;

test(
  'transactions are strictly serializable and release their keys under faults',
  () => {
    const summary = new TransactionSummary();
    for (const result of runTransactionSeeds(1, SEEDS)) summary.add(result);
    expect(summary.failures).toEqual([]);
    expect(summary.listIdle()).toEqual([]);
  },
  10 * MINUTES,
);

test('a seed produces the same run in any range of seeds', () => {
  const thirdAlone = [...runTransactionSeeds(3, 1)];
  const firstThree = [...runTransactionSeeds(1, 3)];
  expect(thirdAlone).toEqual(firstThree.slice(2));
});

test.each(MUTANTS)('the patches of the mutant "$name" match the source', ({ patches }) => {
  expect(patchSources(patches).size).toBeGreaterThan(0);
});

longTest(
  'every mutant is detected',
  async () => {
    const argv = [join(import.meta.dirname, 'main.ts'), '--mutants', '--seeds', '20000'];
    const { stdout } = await promisify(execFile)(process.execPath, argv);
    expect(stdout.trim().split('\n')).toHaveLength(MUTANTS.length);
  },
  60 * MINUTES,
);
