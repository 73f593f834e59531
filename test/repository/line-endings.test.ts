import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';

test('Git checks out LF on every system, unless a later rule exempts the file', () => {
  const attributes = readFileSync(new URL('../../.gitattributes', import.meta.url), 'utf8');
  const firstRule = attributes.split('\n').find((line) => !line.startsWith('#'));
  expect(firstRule).toBe('* text=auto eol=lf');
});
