import type { Config } from '../../config/config.js';
import { allowsUnauthenticated } from '../../config/security-mode.js';
import { formatWriteError, type Health, toWriteError } from '../../contract/types/health.js';
import type { BucketDetails } from '../../contract/schemas/buckets.js';
import type { BucketStatus, NotReady, Status } from '../../contract/schemas/status.js';
import type { BackupStatus } from '../../contract/schemas/shared-reply-fields.js';
import { createWaitError } from '../../contract/wait-errors.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import type { AdvertisedAddress } from '../../net/advertised-address.js';
import type { ReplicationStatus } from '../../runtime/engine.js';
import { VERSION } from '../../model/base/package-version.js';
import type { Keyring } from '../../security/keyring.js';
import type { EphemeralService } from '../ephemeral/ephemeral-service.js';
import type { ReaderProvider } from '../kv/reads/reader-provider.js';
import type { BucketNames } from '../placement/bucket-names.js';
import { nameReplication } from './display-names.js';
import { HealthChecker, type HealthDependencies, type Readiness, ReadinessWaiter } from './health-checker.js';
import { type PlacementReport, reportPlacement } from './placement-report.js';
import { listLimitWarnings } from './list-limit-warnings.js';
import { PeerReporter } from './peer-reporter.js';
import { summarizeTransactions } from './summarize-transactions.js';
import { filterByBucket } from './filter-by-bucket.js';
import type { LatencyTracker } from './latency-tracker.js';

/** The dependencies of `StatusService`. */
export interface StatusDependencies extends HealthDependencies {
  readonly config: Config;
  /** Absent if `peers` has no DNS entries. */
  readonly dns: { readonly status: NonNullable<Status['dns']> } | undefined;
  readonly address: Pick<AdvertisedAddress, 'url'>;
  readonly ephemeral: EphemeralService;
  readonly tables: TableRegistry;
  readonly reads: Pick<ReaderProvider, 'counters'>;
  readonly pubsub: { readonly gaps: number };
  readonly lagGuard: { readonly laggedReads: number };
  readonly latency: LatencyTracker;
  readonly placement: BucketNames & { show(name: string): BucketDetails };
  /** Absent if security is off. */
  readonly keyring: Keyring | undefined;
  /** Absent without `security.jwt`. */
  readonly jwtKeys: { readonly status: NonNullable<Status['jwtKeys']> } | undefined;
}

/** The fields of the status that describe the peer itself, and not its buckets or links. */
export type OwnStatus = Omit<
  Status,
  keyof ReplicationStatus | keyof PlacementReport | 'notReady' | 'limitWarnings' | 'latency' | 'counters'
>;

/** The counters of the value cache, of automatic pipelining, of topics and of lags. */
export type CallCounters = Readonly<
  Record<
    | 'valueCacheHits'
    | 'valueCacheMisses'
    | 'pipelinedCalls'
    | 'pipelinedPackets'
    | 'topicGaps'
    | 'laggedReads',
    number
  >
>;

/** Reports the status and the health of this peer. It computes each report on demand. */
export class StatusService {
  readonly reporter: PeerReporter;
  /** The composition root sets it if the config has `backup`. */
  backupSchedule: { readonly status: BackupStatus; readonly failures: number } | undefined;
  readonly #dependencies: StatusDependencies;
  readonly #startedAt = performance.now();
  readonly #checker: HealthChecker;
  readonly #readiness: ReadinessWaiter;
  readonly #pipelining = { pipelinedCalls: 0, pipelinedPackets: 0 };

  constructor(dependencies: StatusDependencies) {
    const { engine, consensus } = dependencies;
    this.reporter = new PeerReporter(dependencies.config.name, engine, consensus, () =>
      this.#checker.check(),
    );
    this.#dependencies = dependencies;
    this.#checker = new HealthChecker(dependencies);
    this.#readiness = new ReadinessWaiter(
      () => this.findNotReady(),
      () => engine.closedError,
    );
  }

  get uptimeMs(): number {
    return Math.round(performance.now() - this.#startedAt);
  }

  get callCounters(): CallCounters {
    const { reads, pubsub, lagGuard } = this.#dependencies;
    return {
      ...reads.counters,
      ...this.#pipelining,
      topicGaps: pubsub.gaps,
      laggedReads: lagGuard.laggedReads,
    };
  }

  /** Counts one packet of a library client, and the calls in it. */
  countPacket(calls: number): void {
    this.#pipelining.pipelinedPackets++;
    this.#pipelining.pipelinedCalls += calls;
  }

  /** @param bucket restricts the status to this bucket @throws RumeurError `BUCKET_UNKNOWN` */
  status(bucket?: string): Status {
    const { engine, latency, placement, wallClock } = this.#dependencies;
    const backups = this.backupSchedule;
    const status: Status = {
      ...this.describeSelf(),
      clock: Math.floor(wallClock()),
      ...this.#describeBuckets(),
      ...this.describeLimits(),
      latency: latency.read(),
      counters: {
        ...engine.inspector.counters,
        ...this.callCounters,
        ...(backups && { backupFailures: backups.failures }),
      },
    };
    const uniqueName = bucket?.includes('@') ? placement.resolve(bucket).uniqueName : bucket;
    const selected = filterByBucket(status, uniqueName);
    const notReady = this.findNotReady();
    return notReady ? markNotReady(selected, notReady) : selected;
  }

  /** Returns the part of the status that the node summary and the metric samples are derived from. */
  describeSelf(): OwnStatus {
    const { engine, config, address, keyring, jwtKeys, dns } = this.#dependencies;
    return {
      id: engine.peerId,
      name: config.name,
      url: address.url,
      version: VERSION,
      cluster: config.cluster.name,
      ...engine.inspector.labels(),
      ...(keyring && {
        fingerprint: keyring.trustStore.self,
        certificateExpiresAt: keyring.credentials.expiresAt,
      }),
      ...(jwtKeys && { jwtKeys: jwtKeys.status }),
      ...(allowsUnauthenticated(config) && { insecure: true }),
      uptimeMs: this.uptimeMs,
      storage: config.storage,
      ...(config.temporary && { temporary: true }),
      durability: config.durability,
      ...engine.inspector.resources(),
      ...(dns && { dns: dns.status }),
      ...(this.backupSchedule && { backup: this.backupSchedule.status }),
    };
  }

  #describeBuckets(): ReplicationStatus & PlacementReport {
    const { engine, ephemeral } = this.#dependencies;
    const stored = engine.inspector.replication({ countExpiring: (name) => ephemeral.countExpiring(name) });
    for (const [name, bucket] of Object.entries(stored.buckets)) {
      Object.assign(bucket, this.checkBucket(name));
    }
    const replication = nameReplication(engine.placement, stored);
    const report = this.describePlacement();
    for (const warning of report.bucketWarnings ?? []) {
      const bucket = replication.buckets[warning.bucket];
      const writeError = toWriteError(warning);
      if (!bucket || !writeError) continue;
      if (!bucket.writeError) Object.assign(bucket, { writeError });
    }
    return { ...replication, ...report };
  }

  /** Reports the capacities that are close to their limits. */
  describeLimits(): Pick<Status, 'limitWarnings'> {
    const { engine, tables } = this.#dependencies;
    const capacities = [...tables.read('capacity'), ...engine.inspector.tables('capacity')];
    const limitWarnings = listLimitWarnings(capacities);
    return limitWarnings.length > 0 ? { limitWarnings } : {};
  }

  /** Describes the buckets that are not plain, including those that this peer does not hold. */
  describePlacement(): PlacementReport {
    const { engine, config, placement } = this.#dependencies;
    const buckets = placement.list().filter(({ name }) => !engine.placement.isPlain(name));
    return reportPlacement(
      engine,
      config,
      buckets.map(({ uniqueName }) => [uniqueName, placement.show(uniqueName)]),
    );
  }

  /**
   * Returns two details of a stored bucket: its Raft state (leader buckets only), and the error that a write
   * would get right now, if any.
   */
  checkBucket(name: string): Pick<BucketStatus, 'leadership' | 'writeError'> {
    const { consensus, wallClock } = this.#dependencies;
    const state = consensus.buckets.get(name)?.state;
    const leadership = state && {
      ...state.leadership,
      ...summarizeTransactions(state.transactions, wallClock()),
    };
    const writeError = this.#findWriteError(name);
    return { ...(leadership && { leadership }), ...(writeError && { writeError }) };
  }

  #findWriteError(name: string): BucketStatus['writeError'] {
    const { engine, consensus } = this.#dependencies;
    const leadership = consensus.buckets.get(name)?.state.leadership;
    return engine.writeRefusal?.toBody() ?? engine.inspector.findWriteError(name, leadership);
  }

  /** Like `health`, without the check of each bucket, which is too slow for the path of a request. */
  readiness(): Readiness {
    return this.#checker.check();
  }

  health(): Health {
    const { engine } = this.#dependencies;
    const bucketErrors = engine.buckets().flatMap(({ name }) => this.#findWriteError(name) ?? []);
    const { bucketWarnings = [] } = this.describePlacement();
    const placementErrors = bucketWarnings.flatMap((warning) => toWriteError(warning) ?? []);
    const writeError = bucketErrors[0] ?? placementErrors[0];
    return { ...this.#checker.check(), writes: writeError && formatWriteError(writeError) };
  }

  /** Makes `/readyz` fail from now on. */
  markStopping(): void {
    this.#checker.isStopping = true;
  }

  /** Returns the reason for which `/readyz` fails, if it does. */
  findNotReady(): NotReady | undefined {
    return this.#checker.findNotReady();
  }

  /** Like `findNotReady`, but first waits up to `timeoutMs` until the peer is ready. @throws `CLOSED` */
  checkReady(timeoutMs: number): Promise<NotReady | undefined> {
    return this.#readiness.wait(timeoutMs);
  }

  /** Resolves when `/readyz` would succeed. @throws RumeurError `TIMEOUT`, `CLOSED` */
  async whenReady(timeoutMs: number): Promise<void> {
    const notReady = await this.checkReady(timeoutMs);
    if (notReady) throw createWaitError('ready', timeoutMs, notReady);
  }
}

/** A peer that is not ready is not in sync, even if it has all the writes of its neighbours. */
function markNotReady(status: Status, notReady: NotReady): Status {
  const buckets = Object.entries(status.buckets).map(
    ([name, bucket]) => [name, { ...bucket, inSync: false }] as const,
  );
  return { ...status, buckets: Object.fromEntries(buckets), notReady, inSync: false };
}
