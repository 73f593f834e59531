import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { ROOT } from '../../tools/markdown.ts';

const LIST_MISSING_EXPORTS = `
  import { readFileSync } from 'node:fs';
  const manifest = JSON.parse(readFileSync('package.json'));
  for (const entry of Object.values(manifest.exports)) {
    if (entry['edge-light'] === undefined) continue;
    const edge = await import(entry['edge-light']);
    const node = await import(entry.default);
    for (const name of Object.keys(node)) {
      if (!(name in edge)) console.log(name);
    }
  }`;

test('the Edge build has every export that it replaces, so no import breaks a build', () => {
  const args = ['--input-type=module', '--eval', LIST_MISSING_EXPORTS];
  const missing = execFileSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' });
  expect(missing).toBe('');
});
