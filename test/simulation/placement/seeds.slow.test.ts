import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong, longTest } from '../../tools/long.ts';
import { patchSources } from '../source-patches.ts';
import { MUTANTS } from './mutants.ts';
import { runPlacementSeed } from './run-seed.ts';
import { SeedSummary } from './summary.ts';

const SEEDS = isLong ? 1_000 : 100;
const MINUTES = 60_000;

test(
  'placement keeps its invariants under random faults',
  () => {
    const summary = new SeedSummary();
    for (let seed = 1; seed <= SEEDS; seed++) summary.add(runPlacementSeed(seed));
    expect(summary.failures).toEqual([]);
    expect(summary.listIdle()).toEqual([]);
  },
  10 * MINUTES,
);

test('a quorum does not count a peer of an outdated layout that has lost its access', () => {
  expect(runPlacementSeed(13_743)).toHaveProperty('tally');
});

test('a quorum counts a relabelled peer once its announcement has crossed two hubs', () => {
  expect(runPlacementSeed(6_794)).toHaveProperty('tally');
});

test('a change of voters completes although the next voter crashes while it flushes', () => {
  expect(runPlacementSeed(109)).toHaveProperty('tally');
});

test.each([145, 157, 6_653, 18_450, 19_071])(
  'a new copy purges the values of an outdated holder (seed %i)',
  (seed) => {
    expect(runPlacementSeed(seed)).toHaveProperty('tally');
  },
);

test('a seed always produces the same run', () => {
  const first: string[] = [];
  const second: string[] = [];
  runPlacementSeed(1, (line) => first.push(line));
  runPlacementSeed(1, (line) => second.push(line));
  expect(second).toEqual(first);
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
