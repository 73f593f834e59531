import { expect, test } from '@jest/globals';
import { isId } from '../../../src/model/base/ids.ts';
import { newId } from '../../../src/runtime/new-id.ts';

test('creates valid, unique ids that never start with a dash', () => {
  const ids = Array.from({ length: 5_000 }, () => newId());
  expect(new Set(ids).size).toBe(ids.length);
  expect(ids.filter((id) => !isId(id) || id.startsWith('-'))).toEqual([]);
});
