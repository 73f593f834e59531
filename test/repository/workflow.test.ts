import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tools/markdown.ts';

const findAll = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, found = '']) => found);
const sortUnique = (names: readonly string[]): string[] => [...new Set(names)].sort();

const script = readFileSync(join(ROOT, '.ci/run'), 'utf8');

function listSteps(workflow: string): string[] {
  const text = readFileSync(join(ROOT, '.github/workflows', workflow), 'utf8');
  return findAll(text, /steps: \[?(\w[\w ,]*)/g).flatMap((list) => list.split(/[ ,]+/));
}

test('a plain .ci/run and the hosted workflow run the same steps', () => {
  const called = findAll(script, /^step_(\w+)(?: &)?$/gm);
  expect(sortUnique(listSteps('ci.yml'))).toEqual(sortUnique(called));
});

test('the simulations run right after npm test', () => {
  const awaited = findAll(script, /^step_(\w+)$/gm);
  expect(awaited.slice(0, 2)).toEqual(['test', 'simulations']);
});

test('every other step runs nightly', () => {
  const defined = findAll(script, /^step_(\w+)\(\)/gm);
  expect(sortUnique([...listSteps('ci.yml'), ...listSteps('nightly.yml')])).toEqual(sortUnique(defined));
});
