import { expect, test } from '@jest/globals';
import { findConsoleUrl } from '../../../console/base/console-url.ts';

test.each([
  ['http://127.0.0.1:3002', 'http://localhost:3001', 'http://127.0.0.1:3002'],
  ['http://127.0.0.1:3002', 'https://db.example', undefined],
  ['http://10.0.0.2:3001', 'https://db.example', 'http://10.0.0.2:3001'],
  ['javascript:alert(1)', 'https://db.example', undefined],
])('the link to %s on a page of %s is %s', (url, origin, link) => {
  expect(findConsoleUrl(url, origin)).toBe(link);
});
