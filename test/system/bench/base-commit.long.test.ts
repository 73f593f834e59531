import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildBase, describeCommit, resolveBase } from '../../../bench/harness/base-commit.ts';

const SETTINGS = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false'];

let checkout: string;

function git(...args: string[]): string {
  const settings = SETTINGS.flatMap((setting) => ['-c', setting]);
  return execFileSync('git', [...settings, ...args], { cwd: checkout, encoding: 'utf8' }).trim();
}

function writeBuildScript(output: string): void {
  const script = `import fs from 'node:fs'; fs.writeFileSync('built', '${output}');`;
  writeFileSync(join(checkout, 'scripts/build.mjs'), script);
}

function commit(output: string): string {
  writeBuildScript(output);
  git('add', '.');
  git('commit', '-m', output);
  return git('rev-parse', '--short', 'HEAD');
}

beforeEach(() => {
  checkout = mkdtempSync(join(tmpdir(), 'rumeur-test-'));
  mkdirSync(join(checkout, 'scripts'));
  writeFileSync(join(checkout, 'package-lock.json'), '{}');
  writeFileSync(join(checkout, 'package.json'), '{ "scripts": { "bundle": "node scripts/build.mjs" } }');
  git('init', '--initial-branch=main');
});
afterEach(() => rmSync(checkout, { recursive: true, force: true }));

test('the default base is the commit at which the current work began', () => {
  const first = commit('first');
  expect(() => resolveBase(checkout)).toThrow("cannot find the base 'HEAD~1'");
  const second = commit('second');
  expect(resolveBase(checkout)).toBe(first);
  writeBuildScript('uncommitted');
  expect(resolveBase(checkout)).toBe(second);
  git('switch', '--quiet', '--create', 'feature');
  commit('third');
  commit('fourth');
  expect(resolveBase(checkout)).toBe(second);
});

test('builds the base from its own sources', () => {
  const first = commit('first');
  commit('second');
  const folder = join(checkout, 'base');
  buildBase(checkout, first, folder);
  expect(readFileSync(join(folder, 'built'), 'utf8')).toBe('first');
});

test('a commit is dirty after a change to the code, but not after recording results', () => {
  expect(describeCommit(checkout)).toBe('unknown');
  mkdirSync(join(checkout, 'bench'));
  mkdirSync(join(checkout, 'docs'));
  const reports = ['README.md', 'docs/chart.svg', 'bench/results.json', 'bench/app-results.json'];
  for (const path of reports) writeFileSync(join(checkout, path), 'old');
  const first = commit('first');
  for (const path of reports) writeFileSync(join(checkout, path), 'new');
  expect(describeCommit(checkout)).toBe(first);
  writeBuildScript('uncommitted');
  expect(describeCommit(checkout)).toBe(`${first}-dirty`);
});
