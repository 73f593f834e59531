import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong, longTest } from '../../tools/long.js';
import { MUTANTS } from './mutants.js';
import { patched } from './mutate.js';
import { play } from './play.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const MINUTES = 60_000;

test(
  'a bucket with a leader keeps its promises, whatever goes wrong',
  () => {
    const played = Array.from({ length: isLong ? 1_000 : 16 }, (_, i) => play(i + 1));
    expect(played.filter((one) => 'kind' in one)).toEqual([]);
  },
  10 * MINUTES,
);

test.each([
  [11_190, 'is not read while it shows a delete before its time'],
  [15_529, 'fetches nothing from who has missed a forgotten delete'],
  [22_808, 'is not compared with who has the same writes, and has not shed yet'],
])('seed %i: a peer below a floor %s', (seed) => {
  expect(play(seed)).toHaveProperty('tally');
});

test('each mutant still fits the source', () => {
  for (const mutant of MUTANTS)
    for (const [file] of mutant.patches) expect(() => patched(ROOT, mutant, file)).not.toThrow();
});

longTest(
  'each mutant is found',
  async () => {
    const argv = ['dist/test/simulation/leader/main.js', '--mutants', '--seeds', '20000'];
    const { stdout } = await promisify(execFile)(process.execPath, argv, { cwd: ROOT });
    expect(stdout.trim().split('\n')).toHaveLength(MUTANTS.length);
  },
  60 * MINUTES,
);
