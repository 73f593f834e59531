import { parseOptions } from './options.ts';
import { SUITES } from './suites.ts';
import { formatSuite, countProblems, readReport, writeReport } from './run/report.ts';
import { type SuiteResult, Runner } from './run/runner.ts';

/**
 * Runs the command. Returns the exit code: 1 if a case failed, 2 for invalid arguments, 3 if a suite was
 * skipped.
 */
export async function main(argv: readonly string[]): Promise<number> {
  const options = parseOptions(argv, SUITES);
  if ('text' in options) {
    const output = options.code === 0 ? process.stdout : process.stderr;
    output.write(options.text);
    return options.code;
  }
  try {
    // Validate the report file now, not after hours of testing.
    if (options.report !== undefined) readReport(options.report);
  } catch (error) {
    process.stderr.write(`torture: ${(error as Error).message}\n`);
    return 2;
  }
  const runner = new Runner(options);
  const interrupted = (): void => runner.stop();
  process.once('SIGINT', interrupted);
  const done: SuiteResult[] = [];
  for (const { suite, count } of options.suites) {
    const result = await runner.run(suite, count);
    done.push(result);
    process.stdout.write(options.json ? `${formatJson(result)}\n` : `${formatSuite(result)}\n`);
  }
  process.off('SIGINT', interrupted);
  if (options.report !== undefined) writeReport(options.report, runner.key, done);
  if (done.some((result) => countProblems(result).unexpected > 0)) return 1;
  const hasSkips = done.some(({ skipped }) => skipped !== undefined);
  return hasSkips && !options.allowSkips ? 3 : 0;
}

function formatJson(result: SuiteResult): string {
  const { suite, wanted, results, skipped } = result;
  const bad = results.filter(({ problems }) => problems.length > 0);
  return JSON.stringify({
    suite: suite.name,
    wanted,
    run: results.length,
    ...(skipped === undefined ? {} : { skipped }),
    ...countProblems(result),
    cases: bad,
  });
}
