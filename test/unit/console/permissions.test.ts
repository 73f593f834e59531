import { expect, test } from '@jest/globals';
import { toPermissions } from '../../../console/base/permissions.ts';

test('a grant for a prefix allows only its keys', () => {
  const { mayWrite, isAdmin } = toPermissions(['read *:*', 'write carts:ann/*']);
  expect(mayWrite('carts')).toBe(true);
  expect(mayWrite('carts', 'ann/1')).toBe(true);
  expect(mayWrite('carts', 'bob/1')).toBe(false);
  expect(mayWrite('default')).toBe(false);
  expect(isAdmin).toBe(false);
});

test('only an administrator writes the state of connectors', () => {
  expect(toPermissions(['read,write *:*']).mayWrite('connectors')).toBe(false);
  expect(toPermissions(['admin *:*']).mayWrite('connectors')).toBe(true);
});
