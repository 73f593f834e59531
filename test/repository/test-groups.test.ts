import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tools/markdown.ts';

function listTests(group: string): string[] {
  const jest = join(ROOT, 'node_modules/jest/bin/jest.js');
  const env = { ...process.env, RUMEUR_TEST: group };
  const options = { cwd: ROOT, env, encoding: 'utf8' } as const;
  return JSON.parse(execFileSync(process.execPath, [jest, '--listTests', '--json'], options)) as string[];
}

/** Returns the sorted paths of the test files in a folder, except the long ones. */
const listFiles = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.ts') && !file.endsWith('.long.test.ts'))
    .map((file) => join(ROOT, folder, file))
    .sort();

test('the groups together run every test file, except the long ones', () => {
  const listed = ['core', 'simulations', 'virtual', 'real', 'e2e', 'release'].flatMap(listTests);
  expect([...new Set(listed)].sort()).toEqual(listFiles('test'));
});

test('npm run test:simulations runs every simulation, except the long ones', () => {
  expect(listTests('simulations').sort()).toEqual(listFiles('test/simulation'));
});

test('a small file that runs for long starts before the largest files', () => {
  const files = listTests('simulations');
  const findPosition = (name: string): number => files.indexOf(join(ROOT, 'test/simulation', name));
  expect(findPosition('placement/seeds.slow.test.ts')).toBeLessThan(findPosition('fleet.slow.test.ts'));
});
