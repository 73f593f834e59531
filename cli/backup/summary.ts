import { formatNumber, formatSize } from '../../src/reporting/format.ts';
import {
  type BackupHeader,
  INCONSISTENT_WARNING,
  listOmitted,
  PRIVATE_KEY_SECTION,
} from '../../src/backup/format/header.ts';
import type { BackupSummary } from '../../src/backup/format/read-backup.ts';
import { EXIT } from '../exit-codes.ts';
import { formatTable } from '../format/table.ts';
import { TerminalLine } from '../import-export/progress.ts';
import { escapeControlCharacters, print, printDiagnostic } from '../output.ts';
import type { CliSession } from '../cli-session.ts';

/** Progress appears only after this many milliseconds. */
const QUIET_MS = 1000;

/** Yields the bytes of `source`, and shows their count on stderr. */
export async function* showProgress(
  label: string,
  source: AsyncIterable<Uint8Array>,
  total?: number,
): AsyncIterable<Uint8Array> {
  const line = new TerminalLine(label);
  const startedAt = performance.now();
  let bytes = 0;
  const describe = (): string => {
    if (bytes === 0) return 'waiting for the peer to catch up with the other peers';
    return formatSize(bytes) + (total === undefined ? '' : ` of ${formatSize(total)}`);
  };
  try {
    for await (const part of source) {
      bytes += part.length;
      if (performance.now() - startedAt > QUIET_MS) line.show(describe);
      yield part;
    }
  } finally {
    line.end();
  }
}

/** Prints what a verified backup contains, warns about everything that it may lack, and returns the exit code. */
export async function printSummary(
  { json }: CliSession,
  location: string,
  { header, bytes, buckets }: BackupSummary,
): Promise<number> {
  const { id, createdAt, cluster, peer, unreachable, unconfirmed } = header;
  const sections = Object.keys(header.sections);
  const missing = listOmitted(header);
  const result = {
    location,
    bytes,
    id,
    createdAt,
    cluster,
    peer,
    buckets,
    unreachable,
    unconfirmed,
    missing,
    inconsistent: header.inconsistent,
    sections,
  };
  const rows = Object.entries(buckets).map(([name, { policy, keys }]) => [name, policy, formatNumber(keys)]);
  const origin = `cluster ${cluster}, peer ${peer.name}, ${new Date(createdAt).toISOString()}`;
  const text = escapeControlCharacters(`${location}: verified, ${formatSize(bytes)}\n${origin}\n`);
  await print(json ? `${JSON.stringify(result)}\n` : text + formatTable(['bucket', 'policy', 'keys'], rows));
  warnAboutContent(header, missing);
  return missing.length > 0 ? EXIT.refused : EXIT.done;
}

function warnAboutContent(header: BackupHeader, missing: readonly string[]): void {
  const { unreachable, unconfirmed } = header;
  const warn = (warning: string): void => printDiagnostic(`warning: ${warning}`);
  if (unreachable.length > 0) {
    warn(`the backup may lack the latest writes of these unreachable peers: ${unreachable.join(', ')}`);
  }
  if (missing.length > 0) {
    warn(`the backup is incomplete, because no holder supplied these buckets: ${missing.join(', ')}`);
    printDiagnostic('start their holders, or back up a peer whose config declares them');
  }
  const stale = unconfirmed.filter((name) => !missing.includes(name));
  if (stale.length > 0) {
    warn(
      `the backup may lack writes of these buckets, which have no leader or which the peer does not replicate: ${stale.join(', ')}`,
    );
  }
  if (header.inconsistent) warn(INCONSISTENT_WARNING);
  if (PRIVATE_KEY_SECTION in header.sections) {
    warn('the backup contains the private key of a member: anyone who can read it can join the cluster');
  }
}
