import type { Config } from '../../config/config.js';
import type { TrustStore } from '../../model/security/trust-store.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import type { DiagnosticsService } from '../diagnostics/diagnostics-service.js';
import type { StatusService } from '../status/status-service.js';
import type { BackupOptions } from '../../contract/types/options.js';

export type { BackupOptions };

export interface BackupDependencies {
  readonly engine: Engine;
  readonly config: Config;
  readonly consensus: ConsensusService;
  readonly status: StatusService;
  readonly diagnostics: DiagnosticsService;
  /** @throws RumeurError `SECURITY_DISABLED` */
  getTrustStore(): TrustStore;
}

/** Produces backups of this peer. The code that takes a backup is loaded on first use. */
export class BackupStreams {
  readonly #dependencies: BackupDependencies;

  constructor(dependencies: BackupDependencies) {
    this.#dependencies = dependencies;
  }

  /**
   * Yields the bytes of a new backup. The first read catches up with the other peers and takes the snapshot.
   * The caller must finish or end the iteration, because the snapshot keeps log files on disk.
   */
  async *create(options: BackupOptions = {}): AsyncGenerator<Uint8Array, void> {
    const { createBackup } = await import('./create-backup.js');
    yield* createBackup(this.#dependencies, options);
  }
}
