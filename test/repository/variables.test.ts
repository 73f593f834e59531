import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EnvironmentOverrides } from '../../src/config/environment.ts';
import { readPages, ROOT } from '../tools/markdown.ts';

/** These files are skipped because they deliberately contain wrong or partial variable names. */
const EXCLUDED_FILES = /(config\/environment(\.test)?|cli\/start(\.\w+)?\.test|doctor\/\w+\.\w+\.test)\.ts$/;

test('every RUMEUR_ variable in the docs and the sources is accepted without a warning', () => {
  const sources = ['cli', 'bench', 'scripts', 'simulator', 'src', 'test'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.m?[jt]s$/.test(name) && !EXCLUDED_FILES.test(name.replaceAll('\\', '/')))
      .map((name) => readFileSync(join(ROOT, folder, name), 'utf8')),
  );
  const text = [...sources, ...readPages().map((page) => page.text)].join('\n');
  const names = new Set(text.match(/\bRUMEUR_[A-Z][A-Z_]*[A-Z]\b/g));
  expect(names).toContain('RUMEUR_SEEDS');
  const environment = Object.fromEntries([...names].map((name) => [name, '1']));
  const { warnings } = new EnvironmentOverrides(environment, { isOnlySource: true });
  expect(warnings).toEqual([]);
});
