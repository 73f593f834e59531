import { expect, test } from '@jest/globals';
import { limitTimeout } from '../../../../src/services/auth/end-user-rules.ts';

test.each([
  [undefined, undefined],
  [30_000, 30_000],
  [30_001, 30_000],
])('a JWT that asks for a timeout of %s ms gets %s', (timeoutMs, expected) => {
  const options = timeoutMs === undefined ? {} : { timeoutMs };
  expect(limitTimeout(options).timeoutMs).toBe(expected);
});
