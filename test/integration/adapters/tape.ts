import { test } from '@jest/globals';
import assert from 'node:assert/strict';

/** The tape assertions that the abstract-level suite uses. */
const CHECKS = {
  is: assert.equal,
  isNot: assert.notEqual,
  same: assert.deepEqual,
  ok: assert.ok,
  throws: assert.throws,
  doesNotThrow: assert.doesNotThrow,
  pass: () => undefined,
  fail: (why: string) => assert.fail(why),
};

/**
 * Runs a tape test in Jest. The test ends once its promise has resolved and it has either made all planned
 * assertions or called `end`.
 */
export function tape(name: string, run: (t: object) => unknown): void {
  test(name, async () => {
    let remainingChecks: number | undefined;
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    const plan = (count: number): void => {
      remainingChecks = count;
    };
    const checks = Object.entries(CHECKS).map(([method, check]) => {
      const checkAndCount = (...args: unknown[]): void => {
        (check as (...args: unknown[]) => void)(...args);
        if (remainingChecks === undefined) return;
        remainingChecks--;
        if (remainingChecks === 0) end();
      };
      return [method, checkAndCount] as const;
    });
    const result = run({ ...Object.fromEntries(checks), plan, end });
    await result;
    const isAsync = result !== undefined;
    const hasPlan = remainingChecks !== undefined;
    // An asynchronous test without a plan ends with its promise.
    if (hasPlan || !isAsync) await ended;
  });
}
