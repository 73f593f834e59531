import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { getSeed } from '../tools/seeds.ts';
import { isExpected } from './run/known-problems.ts';
import type { CaseResult, SuiteContext, OpenSuite, Suite } from './run/suite.ts';
import { missingTool } from './tools/install-tool.ts';
import { scratch } from './tools/paths.ts';

/** Returns and prints why a suite cannot run on this machine. Returns `undefined` if it can run. */
export function getSkipReason(suite: Suite): string | undefined {
  const missing = suite.tools.map(missingTool).find((why) => why !== undefined);
  if (missing !== undefined) process.stderr.write(`SKIPPED: torture, ${suite.name}: ${missing}\n`);
  return missing;
}

/**
 * Runs a few cases of a suite from a jest test.
 * @param workers number of parallel workers
 */
export async function runCases(
  open: (context: SuiteContext) => Promise<OpenSuite>,
  choose: (cases: readonly string[]) => readonly string[],
  workers = 1,
): Promise<CaseResult[]> {
  const folder = mkdtempSync(join(scratch(), 'rumeur-torture-'));
  const seed = getSeed();
  const suite = await open({ folder, seed, keep: join(folder, 'kept') });
  try {
    const todo = [...choose(suite.cases)];
    const results: CaseResult[] = [];
    const work = async (): Promise<void> => {
      for (let ids = todo.splice(0, suite.chunk); ids.length > 0; ids = todo.splice(0, suite.chunk)) {
        for await (const result of suite.run(ids)) results.push(withSeed(result, seed));
      }
    };
    await Promise.all(Array.from({ length: workers }, work));
    return results;
  } finally {
    await suite.close();
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Adds the seed to each problem, so that a failing case can be reproduced. */
const withSeed = (result: CaseResult, seed: number): CaseResult => ({
  ...result,
  problems: result.problems.map(({ kind, text }) => ({ kind, text: `seed ${seed}: ${text}` })),
});

/** Lists the unexpected problems, one per line. */
export const listUnexpected = (suite: Suite, results: readonly CaseResult[]): string[] =>
  results.flatMap(({ id, problems }) =>
    problems
      .filter(({ kind }) => !isExpected(suite.name, kind))
      .map(({ kind, text }) => `${id}: ${kind}: ${text}`),
  );
