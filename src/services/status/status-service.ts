import type { Config } from '../../config/config.js';
import { allowsUnauthenticated } from '../../config/security-mode.js';
import { formatWriteError, type Health } from '../../contract/types/health.js';
import type { BucketStatus, DnsStatus, Status } from '../../contract/schemas/status.js';
import type { BackupStatus } from '../../contract/schemas/shared-reply-fields.js';
import type { BucketName } from '../../model/base/ids.js';
import type { AdvertisedAddress } from '../../net/advertised-address.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import { VERSION } from '../../model/base/package-version.js';
import type { Keyring } from '../../security/credentials-and-trust.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import type { EphemeralService } from '../ephemeral/ephemeral-service.js';
import { HealthChecker, ReadinessWaiter } from './health.js';
import { PeerReporter } from './peer-reporter.js';
import type { LatencyTracker } from './write-latency-tracker.js';

/** The dependencies of `StatusService`. */
export interface StatusDependencies {
  readonly engine: Engine;
  readonly config: Config;
  readonly address: Pick<AdvertisedAddress, 'url'>;
  /** Milliseconds since 1970. */
  readonly wallClock: () => number;
  readonly ephemeral: EphemeralService;
  readonly latency: LatencyTracker;
  readonly consensus: ConsensusService;
  /** Absent if security is off. */
  readonly keyring: Keyring | undefined;
  /** Absent if `peers` has no DNS entries. */
  readonly dns: { readonly status: DnsStatus[] } | undefined;
}

/** Reports the status and the health of this peer. It computes each report on demand. */
export class StatusService {
  readonly reporter: PeerReporter;
  /** The composition root sets it if the config has `backup`. */
  backupSchedule: { readonly status: BackupStatus; readonly failures: number } | undefined;
  readonly #dependencies: StatusDependencies;
  readonly #startedAt = performance.now();
  readonly #checker: HealthChecker;
  readonly #readiness: ReadinessWaiter;

  constructor(dependencies: StatusDependencies) {
    const { engine, config, consensus } = dependencies;
    this.reporter = new PeerReporter(engine, consensus, config.cluster.name, () => this.health());
    this.#dependencies = dependencies;
    this.#checker = new HealthChecker(dependencies);
    this.#readiness = new ReadinessWaiter(
      () => this.health(),
      () => engine.closedError,
    );
  }

  get uptimeMs(): number {
    return Math.round(performance.now() - this.#startedAt);
  }

  /** In milliseconds since 1970; `undefined` if security is off. */
  get certificateExpiresAt(): number | undefined {
    return this.#dependencies.keyring?.credentials.expiresAt;
  }

  status(): Status {
    const { engine, config, address, keyring, latency, ephemeral, dns } = this.#dependencies;
    const backups = this.backupSchedule;
    const replication = engine.inspector.replication();
    for (const [name, bucket] of Object.entries(replication.buckets)) {
      const expiring = ephemeral.countExpiring(name as BucketName);
      const counts = { keys: bucket.keys + expiring, tombstones: bucket.tombstones - expiring };
      Object.assign(bucket, counts, this.checkBucket(name));
    }
    return {
      id: engine.peerId,
      name: config.name,
      url: address.url,
      version: VERSION,
      cluster: config.cluster.name,
      ...(keyring && {
        fingerprint: keyring.trustStore.self,
        certificateExpiresAt: keyring.credentials.expiresAt,
      }),
      ...(allowsUnauthenticated(config) && { insecure: true }),
      uptimeMs: this.uptimeMs,
      storage: config.storage,
      ...(config.temporary && { temporary: true }),
      durability: config.durability,
      ...engine.inspector.resources(),
      ...replication,
      ...(dns && { dns: dns.status }),
      ...(backups && { backup: backups.status }),
      latency: latency.read(),
      counters: { ...engine.inspector.counters, ...(backups && { backupFailures: backups.failures }) },
    };
  }

  /**
   * Returns two details of a bucket: its Raft state (leader buckets only), and the error that a write would
   * get right now, if any.
   */
  checkBucket(name: string): Pick<BucketStatus, 'leadership' | 'writeError'> {
    const { engine, consensus } = this.#dependencies;
    const leadership = consensus.buckets.get(name)?.state.leadership;
    const writeError = engine.writeRefusal?.toBody() ?? engine.inspector.findWriteError(name, leadership);
    return { ...(leadership && { leadership }), ...(writeError && { writeError }) };
  }

  health(): Health {
    const { engine } = this.#dependencies;
    const [writeError] = engine.buckets().flatMap(({ name }) => this.checkBucket(name).writeError ?? []);
    return { ...this.#checker.check(), writes: writeError && formatWriteError(writeError) };
  }

  /** Makes `/readyz` fail from now on. */
  markStopping(): void {
    this.#checker.isStopping = true;
  }

  /** Resolves when `/readyz` would succeed. @throws RumeurError `TIMEOUT`, `CLOSED` */
  whenReady(timeoutMs: number): Promise<void> {
    return this.#readiness.wait(timeoutMs);
  }
}
