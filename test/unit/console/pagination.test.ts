import { expect, test } from '@jest/globals';
import { listPrefixes } from '../../../console/data/pagination.ts';

/** Serves pages of two keys. */
const serve =
  (keys: string[]) =>
  ({ from = '', after = '' }) => {
    const rest = keys.filter((key) => key >= from && key > after);
    return Promise.resolve({ value: rest.slice(0, 2), ...(rest.length > 2 && { after: rest[1] }) });
  };

test.each([
  ['many prefixes', ['a:1', 'b:1', 'c:1', 'z:1']],
  ['many keys without a prefix', ['a', 'b', 'c', 'd', 'e', 'z:1']],
])('after %s, the list says that it is incomplete, and a higher limit completes it', async (_, keys) => {
  expect(await listPrefixes(serve(keys), '', 2)).toHaveProperty('hasMore', true);
  const { found, hasMore } = await listPrefixes(serve(keys), '', 4);
  expect(found).toContain('z:');
  expect(hasMore).toBe(false);
});
