import type { OpenBackup } from '../../backup/format/read-backup.ts';
import type { Config } from '../../config/config.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { TrustStore } from '../../model/security/trust-store.ts';
import type { StepReply, TransactionStep } from '../../model/transactions/transaction-types.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { ConsensusService } from '../consensus/consensus-service.ts';
import type { StatusService } from '../status/status-service.ts';

/** The buckets that holders supply to one backup. Their snapshots stay open at the holders until `close`. */
export interface BackupParts {
  readonly opened: readonly OpenBackup[];
  /** Adds the parts with these buckets to `opened`. It omits a bucket that no holder supplies. */
  open(buckets: readonly BucketName[]): Promise<void>;
  close(): void;
}

/** The components of a peer that a backup needs. */
export interface BackupDependencies {
  readonly engine: Engine;
  readonly config: Config;
  readonly tables: TableRegistry;
  readonly consensus: ConsensusService;
  readonly status: StatusService;
  /** When this backup stops waiting for missing leaders, as a value of `performance.now()`. */
  readonly leaderDeadline?: number | undefined;
  /** How long the caller waits for a catch-up that makes no progress. */
  readonly callerTimeoutMs?: number | undefined;
  createParts(leaderWaitMs?: number): Promise<BackupParts>;
  /** Sends a command to the leader of any bucket. An error becomes the reply. */
  sendStep(step: TransactionStep, leaderWaitMs?: number): Promise<StepReply>;
  /** @throws RumeurError `INVALID_STATE` */
  getTrustStore(): TrustStore;
}
