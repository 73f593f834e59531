import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong, longTest } from '../../tools/long.ts';
import { patchSources } from '../source-patches.ts';
import { MUTANTS } from './mutants.ts';
import { runChurn } from './run-churn.ts';
import { COUNTER_SCENARIOS } from './counter-scenarios.ts';
import { ROLLBACK_SCENARIOS } from './rollback-scenarios.ts';
import { runFaults } from './run-faults.ts';
import { SCENARIOS } from './scenarios.ts';

const SEEDS = isLong ? 200 : 1;
const TIMEOUT_MS = 1_200_000;

test.each(Object.entries({ ...SCENARIOS, ...COUNTER_SCENARIOS, ...ROLLBACK_SCENARIOS }))(
  '%s',
  (_name, run) => {
    expect(run).not.toThrow();
  },
);

test('only a crash uses up a writer id', () => {
  const { writerIds, crashes } = runChurn(50);
  expect(writerIds).toBe(crashes + 1);
});

test(
  'versions stay unique and counters exact under faults',
  () => {
    let loans = 0;
    for (let seed = 1; seed <= SEEDS; seed++) loans += runFaults(seed).loans;
    expect(loans).toBeGreaterThan(5 * SEEDS);
  },
  TIMEOUT_MS,
);

test.each(MUTANTS)('the patches of the mutant "$name" match the source', ({ patches }) => {
  expect(patchSources(patches).size).toBeGreaterThan(0);
});

longTest(
  'every mutant is detected',
  async () => {
    const argv = [join(import.meta.dirname, 'main.ts'), '--mutants'];
    const { stdout } = await promisify(execFile)(process.execPath, argv);
    expect(stdout.trim().split('\n')).toHaveLength(MUTANTS.length);
  },
  TIMEOUT_MS,
);
