import type { Config } from '../../config/config.js';
import type { TableRegistry } from '../../model/base/table-size-metrics.js';
import type { TrustStore } from '../../model/security/trust-store.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import type { DiagnosticsService } from '../diagnostics/diagnostics-service.js';
import type { StatusService } from '../status/status-service.js';

/** The parts of a peer that a backup needs. */
export interface BackupDependencies {
  readonly engine: Engine;
  readonly config: Config;
  readonly tables: TableRegistry;
  readonly consensus: ConsensusService;
  readonly status: StatusService;
  readonly diagnostics: DiagnosticsService;
  /** @throws RumeurError `SECURITY_DISABLED` */
  getTrustStore(): TrustStore;
}
