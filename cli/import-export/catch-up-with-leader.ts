import type { Connection } from '../../src/client/connection.ts';
import { toRumeurError } from '../../src/model/base/errors.ts';
import { printDiagnostic } from '../output.ts';

/**
 * Brings the peer's copy of a leader bucket up to date, so that an export can read it without the leader. Without
 * a majority, it only warns, because that copy may be the last one.
 */
export async function catchUpWithLeader(client: Connection, bucket: string, prefix: string): Promise<void> {
  try {
    await client.call('keys', { bucket, prefix, limit: 1 });
  } catch (thrown) {
    const { code } = toRumeurError(thrown);
    if (code !== 'NOT_LEADER' && code !== 'TIMEOUT') throw thrown;
    printDiagnostic(
      `warning: the leader of bucket '${bucket}' did not respond, so the export may lack its latest writes`,
    );
  }
}
