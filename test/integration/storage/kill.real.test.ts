import { expect, test } from '@jest/globals';
import { isLong } from '../../tools/long.ts';
import { listUnexpected, runCases } from '../../torture/jest-helpers.ts';
import { kill } from '../../torture/kill/suite.ts';

const CRASHES = isLong ? 20 : 2;

test(`no acknowledged write is lost on any disk or peer after ${CRASHES} crashes under load`, async () => {
  const results = await runCases(
    (context) => kill.open(context, CRASHES),
    (cases) => cases,
  );
  expect(listUnexpected(kill, results)).toEqual([]);
  expect(results).toHaveLength(CRASHES);
}, 360_000);
