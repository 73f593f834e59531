import type { BackupHeader } from '../../src/backup/format/header.ts';
import type { Source } from '../../src/backup/targets/locations.ts';
import type { Connection } from '../../src/client/connection.ts';
import type { RestoreCheck } from '../../src/contract/types/restore.ts';

/** The options of a restore, and the results of its checks. */
export interface RestorePlan {
  readonly client: Connection;
  readonly source: Source;
  readonly header: BackupHeader;
  readonly peer: RestoreCheck;
  /** Maps each selected stored bucket of the backup to one of `buckets`, which are buckets of the cluster. */
  readonly targets: ReadonlyMap<string, string>;
  readonly buckets: ReadonlyMap<string, RestoreCheck>;
  readonly prefix: string | undefined;
  readonly replace: boolean;
  readonly dryRun: boolean;
  /** Whether writes of the backup that the peer lacks may still reach it from other peers. */
  readonly mayMeetOrigin: boolean;
  readonly timeoutMs: number;
}
