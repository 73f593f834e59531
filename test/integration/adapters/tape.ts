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
    let left: number | undefined;
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    const checks = Object.entries(CHECKS).map(([called, check]) => {
      const checked = (...args: unknown[]): void => {
        (check as (...args: unknown[]) => void)(...args);
        if (left !== undefined && --left === 0) end();
      };
      return [called, checked] as const;
    });
    const work = run({
      ...Object.fromEntries(checks),
      plan: (count: number) => (left = count),
      end,
    });
    await work;
    if (work === undefined || left !== undefined) await ended;
  });
}
