import { Buffer } from 'node:buffer';
import { PRIVATE_KEY_SECTION } from '../../src/backup/format/header.ts';
import { addPrivateKey } from '../../src/backup/format/key-sections.ts';
import { type BackupSummary, passVerified } from '../../src/backup/format/read-backup.ts';
import { openDestination } from '../../src/backup/targets/locations.ts';
import type { Connection } from '../../src/client/connection.ts';
import type { BackupOptions } from '../../src/contract/types/options.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { computeFingerprint } from '../../src/model/security/key-fingerprint.ts';
import { getKeyFilePaths, readIfExists } from '../../src/security/key-files.ts';
import { KeyPair } from '../../src/security/key-pair.ts';
import type { BackupPage } from '../../src/services/backup/backup-downloads.ts';
import { printDiagnostic } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { exitWhenOverdue, FORCED_EXIT_CODE, handleInterrupts } from '../shutdown.ts';
import { printSummary, showProgress } from './summary.ts';

type PrivateKey = Parameters<typeof addPrivateKey>[1];

/**
 * Downloads a backup and verifies it on the way, so that only a valid backup gets its final name.
 * @returns the exit code
 */
export async function createBackup(
  cliSession: CliSession,
  to: string,
  options: BackupOptions,
): Promise<number> {
  const { withKeys = false } = options;
  const client = await cliSession.connect();
  const key = withKeys ? await readPrivateKey(cliSession) : undefined;
  const { value } = await client.call('startBackup', options);
  const { id, cluster, startedAt } = value;
  const upload = new AbortController();
  const destination = await openDestination(to, cluster, upload.signal);
  // This fails the download and the upload, and the destination then removes its partial file.
  const onStop = (): void => {
    upload.abort(new RumeurError('CLOSED', 'the backup was interrupted'));
    cliSession.close();
    exitWhenOverdue('a partial file may remain');
  };
  handleInterrupts({ onStop, onForce: () => process.exit(FORCED_EXIT_CODE) });
  const bytes = showProgress('backup', download(client, id));
  // `passVerified` yields its input unchanged, and returns the summary after the last byte.
  let summary!: BackupSummary;
  async function* verify(): AsyncIterable<Uint8Array> {
    const content = key ? addPrivateKey(bytes, key) : bytes;
    summary = yield* passVerified(content);
  }
  // The name gets the peer's time, because the cluster checks that clock, and nothing checks the local one.
  const location = await destination.write(verify(), startedAt);
  const exitCode = await printSummary(cliSession, location, summary);
  if (withKeys && !(PRIVATE_KEY_SECTION in summary.header.sections)) {
    printDiagnostic(
      "warning: the backup has no private key, so a rebuilt cluster gets a new fingerprint. To include the key, run this command on the peer's machine with its config",
    );
  }
  return exitCode;
}

/** Requests each page while the caller handles the previous one. */
async function* download(client: Connection, id: string): AsyncIterable<Uint8Array> {
  const request = (): Promise<BackupPage> => {
    const page = client.call('readBackup', id, {}).then(({ value }) => value);
    // The loop below gets the error, unless the caller has stopped reading.
    page.catch(() => undefined);
    return page;
  };
  let next = request();
  for (;;) {
    const { data, done } = await next;
    if (!done) next = request();
    yield Buffer.from(data, 'base64');
    if (done) return;
  }
}

/** Returns the key in the data directory, if the command names a peer by its config. */
async function readPrivateKey(cliSession: CliSession): Promise<PrivateKey | undefined> {
  const { isFromConfig } = await cliSession.target();
  if (!isFromConfig) return undefined;
  const { dataDir } = await cliSession.config();
  const pem = await readIfExists(getKeyFilePaths(dataDir).key);
  if (pem === undefined) return undefined;
  const { publicKey } = new KeyPair(pem);
  return { pem, fingerprint: computeFingerprint(publicKey) };
}
