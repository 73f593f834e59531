/**
 * Compiles test/types as an application would: against the built declarations, with TypeScript 6 and only
 * `strict`. `npm run check` compiles the same files with TypeScript 7 and `exactOptionalPropertyTypes`.
 */
import { afterAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildTypes } from '../../tools/build-types.ts';
import { ROOT } from '../../tools/markdown.ts';

const SAMPLES = join(ROOT, 'test/types');
const SOURCE_IMPORT = /\.\.\/\.\.\/src\/(.*?)\.ts/g;
const TSC = join(ROOT, 'node_modules/typescript/bin/tsc');

const project = mkdtempSync(join(tmpdir(), 'rumeur-types-'));
afterAll(() => rmSync(project, { recursive: true }));

test('the type tests compile against the built declarations', () => {
  buildTypes();
  const files = readdirSync(SAMPLES);
  for (const file of files) {
    const code = readFileSync(join(SAMPLES, file), 'utf8');
    writeFileSync(join(project, file), code.replaceAll(SOURCE_IMPORT, './dist/types/$1.js'));
  }
  for (const folder of ['dist', 'node_modules']) {
    symlinkSync(join(ROOT, folder), join(project, folder), 'junction');
  }
  const compilerOptions = {
    noEmit: true,
    // The samples import their helper by its own name.
    allowImportingTsExtensions: true,
    strict: true,
    module: 'nodenext',
    skipLibCheck: true,
    types: ['node'],
  };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));

  const { stdout, status } = spawnSync(process.execPath, [TSC, '-p', project], { encoding: 'utf8' });
  expect(stdout).toBe('');
  expect(status).toBe(0);
});
