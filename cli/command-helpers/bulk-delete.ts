import type { CommandContext } from '../command.ts';
import { printDiagnostic, printResult, warnIfPattern } from '../output.ts';

/** The options that `clear` and `invalidate` share. */
export const BULK_DELETE_OPTIONS = [
  ['--all', 'allow a missing or empty selector, which selects every key of the bucket'],
  ['--dry-run', 'print the number of keys that would be deleted, and delete nothing'],
] as const;

/** Sends `clear` or `invalidate` to the peer and prints the number of affected keys. */
export async function runBulkDelete(
  event: 'clear' | 'invalidate',
  { cliSession, options }: CommandContext,
  selectors: Readonly<Record<string, string | undefined>>,
): Promise<undefined> {
  const { all, dryRun } = options;
  const specified = Object.entries({ ...selectors, all, dryRun }).filter(([, value]) => value !== undefined);
  const client = await cliSession.connect();
  const callOptions = cliSession.eventOptions(Object.fromEntries(specified));
  const { value } = await client.call(event, callOptions);
  await printResult(cliSession, value, `${value.count}\n`);
  if (value.count === 0) warnIfPattern(selectors['prefix']);
  if (dryRun === true && !cliSession.json) printDiagnostic('dry run: nothing was deleted');
  return undefined;
}
