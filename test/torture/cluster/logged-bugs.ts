/** A peer recovers from some of its own bugs so quickly that only its log shows them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The cluster test forges no message, so a malformed one is a bug. See docs/reference/status.md. */
const BUG_MARKERS = ['malformed message', '"event":"replica-crashed"'];

/** Returns one violation for each line that reports a bug, in the logs of all peers. */
export function findLoggedBugs(folder: string): string[] {
  const logFiles = readdirSync(folder).filter((name) => name.endsWith('.log'));
  return logFiles.flatMap((name) => {
    const lines = readFileSync(join(folder, name), 'utf8').split('\n');
    const bugs = lines.filter((line) => BUG_MARKERS.some((marker) => line.includes(marker)));
    return bugs.map((line) => `logged bug: ${name} ${line}`);
  });
}
