import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tools/markdown.js';

const findAll = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, found = '']) => found);
const sortUnique = (names: readonly string[]): string[] => [...new Set(names)].sort();

test('the hosted workflow and a plain .ci/run both run every step', () => {
  const script = readFileSync(join(ROOT, '.ci/run'), 'utf8');
  const workflow = readFileSync(join(ROOT, '.github/workflows/ci.yml'), 'utf8');
  const defined = sortUnique(findAll(script, /^step_(\w+)\(\)/gm));
  const hosted = findAll(workflow, /steps: \[?(\w[\w ,]*)/g).flatMap((list) => list.split(/[ ,]+/));
  expect(sortUnique(hosted)).toEqual(defined);
  expect(sortUnique(findAll(script, /^step_(\w+)(?: &)?$/gm))).toEqual(defined);
});
