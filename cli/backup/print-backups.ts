import { isFromFuture } from '../../src/backup/targets/backup-name.ts';
import { listBackups } from '../../src/backup/targets/locations.ts';
import { formatSize } from '../../src/reporting/format.ts';
import { formatTable } from '../format/table.ts';
import { formatName, print, printDiagnostic } from '../output.ts';
import type { CliSession } from '../cli-session.ts';

/** Prints the backups in a directory or under an S3 prefix, oldest first. It opens none of them. */
export async function printBackups(cliSession: CliSession, location: string): Promise<void> {
  const backups = await listBackups(location);
  for (const backup of backups) {
    if (isFromFuture(backup, Date.now())) {
      printDiagnostic(`warning: ${formatName(backup.location)} is dated in the future; check the clocks`);
    }
  }
  if (cliSession.json) return print(`${JSON.stringify(backups)}\n`);
  if (backups.length === 0) {
    printDiagnostic(`there is no backup in ${formatName(location)}`);
    return;
  }
  const rows = backups.map((backup) => [
    new Date(backup.createdAt).toISOString(),
    formatSize(backup.size),
    backup.series ?? 'manual',
    backup.location,
  ]);
  return print(formatTable(['time', 'size', 'series', 'location'], rows));
}
