import { describe, expect, test } from '@jest/globals';
import { corruption } from '../../torture/corruption/suite.ts';
import { faults } from '../../torture/faults/suite.ts';
import { PowerLossSuite, power } from '../../torture/power/suite.ts';
import type { Suite } from '../../torture/run/suite.ts';
import { runCases, getSkipReason, listUnexpected } from '../../torture/jest-helpers.ts';
import { isLong, longTest } from '../../tools/long.ts';

/**
 * This file runs short versions of the `npm run torture` suites (docs/internals/simulator.md). `selectTest`
 * skips a suite that cannot run on this machine.
 */
const selectTest = (suite: Suite): typeof test.skip =>
  getSkipReason(suite) === undefined ? test : test.skip;

describe('disk faults', () => {
  const faultTest = isLong ? selectTest(faults) : longTest;
  faultTest(
    'when any system call of a commit fails, the peer does not ack falsely, hang, or trust a failed fsync',
    async () => {
      // The first two writes to the first segment, with errors but without delays.
      const commit = /^commit\/pwritev\/1\.log\/[12]\/(?!hang|slow)/;
      const results = await runCases(
        (context) => faults.open(context, Infinity),
        (cases) => cases.filter((id) => commit.test(id)),
        2,
      );
      expect(listUnexpected(faults, results)).toEqual([]);
      const rejected = results.filter(({ outcome }) => outcome === 'rejected');
      expect(rejected.length).toBeGreaterThan(6);
    },
    90_000,
  );
});

describe('power loss', () => {
  selectTest(power)(
    '100 possible disk states all contain every acknowledged write, and a disk that skips fsync is detected',
    async () => {
      const results = await runCases(
        (context) => Promise.resolve(new PowerLossSuite(context, 100, [15, 6])),
        (cases) => cases,
      );
      expect(listUnexpected(power, results)).toEqual([]);
      expect(results).toHaveLength(101);
    },
    60_000,
  );
});

const CORRUPTIONS = isLong ? 10 : 4;

describe('corruption', () => {
  test(`after ${CORRUPTIONS} corruptions in clusters of one or three peers, no peer returns data that was never written`, async () => {
    const results = await runCases(
      (context) => corruption.open(context, CORRUPTIONS),
      (cases) => cases,
      2,
    );
    expect(listUnexpected(corruption, results)).toEqual([]);
    expect(results).toHaveLength(CORRUPTIONS);
  }, 180_000);
});
