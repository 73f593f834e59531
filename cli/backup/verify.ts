import { verifyBackup } from '../../src/backup/format/read-backup.ts';
import { openSource } from '../../src/backup/targets/locations.ts';
import { formatName, printDiagnostic } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { printSummary, showProgress } from './summary.ts';

/** Verifies a backup, or the newest backup in a directory. Returns the exit code. */
export async function verifySource(cliSession: CliSession, location: string): Promise<number> {
  const source = await openSource(location);
  if (source.warning !== undefined) printDiagnostic(`warning: ${formatName(source.warning)}`);
  const summary = await verifyBackup(showProgress('verify', source.read(), source.size));
  return printSummary(cliSession, source.location, summary);
}
