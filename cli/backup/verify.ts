import { verifyBackup } from '../../src/backup/format/read-backup.js';
import { openSource } from '../../src/backup/targets/locations.js';
import { formatName, printDiagnostic } from '../output.js';
import type { CliSession } from '../cli-session.js';
import { printSummary, showProgress } from './summary.js';

/** Verifies a backup, or the newest backup in a directory. Returns the exit code. */
export async function verifySource(cliSession: CliSession, location: string): Promise<number> {
  const source = await openSource(location);
  if (source.warning !== undefined) printDiagnostic(`warning: ${formatName(source.warning)}`);
  const summary = await verifyBackup(showProgress('verify', source.read(), source.size));
  return printSummary(cliSession, source.location, summary);
}
