import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong, longTest } from '../../tools/long.ts';
import { MUTANTS } from './mutants.ts';
import { patchSources } from '../source-patches.ts';
import { listPatches } from './build-mutant.ts';
import { runLeaderSeed } from './run-seed.ts';

const MINUTES = 60_000;

test(
  'a leader bucket keeps its invariants under random faults',
  () => {
    const seedCount = isLong ? 1_000 : 16;
    const played = Array.from({ length: seedCount }, (_, i) => runLeaderSeed(i + 1));
    const violations = played.filter((result) => 'kind' in result);
    expect(violations).toEqual([]);
  },
  10 * MINUTES,
);

test.each([
  [11_190, 'serves no reads while it has applied a delete ahead of earlier writes'],
  [15_529, 'fetches nothing from a peer that missed a garbage-collected delete'],
  [22_808, 'is not compared with a peer that has the same writes but has not purged yet'],
])('seed %i: a peer behind a GC watermark %s', (seed) => {
  expect(runLeaderSeed(seed)).toHaveProperty('tally');
});

test("every mutant's patches match the source", () => {
  for (const mutant of MUTANTS) expect(() => patchSources(listPatches(mutant))).not.toThrow();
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
