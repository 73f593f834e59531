import { beforeAll, describe, expect, test } from '@jest/globals';

const TIMEOUT_MS = 120_000;

/**
 * Reproduces a bug of docs/known-issues.md. `observe` runs in a hook, because `test.failing` would accept a
 * broken set-up as the expected failure.
 * @param correct what `observe` will return once the bug is fixed
 */
export function describeKnownIssue(name: string, correct: unknown, observe: () => unknown): void {
  describe(name, () => {
    let observed: unknown;
    beforeAll(async () => {
      observed = await observe();
    }, TIMEOUT_MS);

    test.failing(`should be ${JSON.stringify(correct)}`, () => {
      expect(observed).toEqual(correct);
    });
  });
}
