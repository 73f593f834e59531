/** The one place that reads the engine and the services for a report. See `StatusSnapshot`. */
import process from 'node:process';
import type { Config } from '../../config/config.ts';
import { allowsUnauthenticated } from '../../config/security-mode.ts';
import { MAX_LISTED_PEERS } from '../../contract/limits.ts';
import type { BackupStatus } from '../../contract/schemas/shared-reply-fields.ts';
import type { PeerInfo, Status } from '../../contract/schemas/status.ts';
import { VERSION } from '../../model/base/package-version.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import type { PendingTransaction } from '../../model/transactions/transaction-types.ts';
import type { AdvertisedAddress } from '../../net/advertised-address.ts';
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../protocol/limits.ts';
import { hasUncoveredDeletes } from '../../replica/core/bucket-state.ts';
import type { LocalCopy, StatusSnapshot } from '../../reporting/snapshot/status-snapshot.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { Keyring } from '../../security/keyring.ts';
import type { ThrottledCallers } from '../auth/throttled-callers.ts';
import type { ConsensusService } from '../consensus/consensus-service.ts';
import type { EventLoopMonitor } from '../diagnostics/event-loop-monitor.ts';
import type { Decider } from '../decider/decider.ts';
import type { EphemeralService } from '../ephemeral/ephemeral-service.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import type { PlacementService } from '../placement/placement-service.ts';
import type { HealthChecker } from './health-checker.ts';
import type { LatencyTracker } from './latency-tracker.ts';
import { listLimitWarnings } from './list-limit-warnings.ts';
import { reportPlacement } from './placement-report.ts';

/** The parts of a peer that have state to report. */
export interface SnapshotSources {
  readonly engine: Engine;
  readonly config: Config;
  /** Milliseconds since 1970. */
  readonly wallClock: () => number;
  readonly address: Pick<AdvertisedAddress, 'url'>;
  readonly consensus: ConsensusService;
  readonly placement: PlacementService;
  readonly ephemeral: EphemeralService;
  readonly tables: TableRegistry;
  readonly reads: Pick<ReaderProvider, 'counters'>;
  readonly pubsub: { readonly gaps: number };
  readonly lagGuard: { readonly laggedReads: number; readonly hasDelayedReads: boolean };
  readonly latency: LatencyTracker;
  readonly eventLoop: EventLoopMonitor;
  readonly getDecider: () => Pick<Decider, 'findDecider'>;
  readonly getPeers: () => PeerInfo[];
  /** Absent if `peers` has no DNS entries. */
  readonly dns: { readonly status: NonNullable<Status['dns']> } | undefined;
  /** Absent if security is off. */
  readonly security: SecuritySources | undefined;
  readonly checker: HealthChecker;
  /** A `performance.now()` value. */
  readonly startedAt: number;
  readonly pipelining: { pipelinedCalls: number; pipelinedPackets: number };
  /** Absent unless the config has `backup`. */
  backupSchedule?: { readonly status: BackupStatus; readonly failures: number };
}

interface SecuritySources {
  readonly keyring: Keyring;
  /** Absent without `security.jwt`. */
  readonly jwtKeys: { readonly status: NonNullable<Status['jwtKeys']> } | undefined;
  readonly throttled: ThrottledCallers;
  readonly refusalCounts: ReadonlyMap<string, number>;
}

type Section = keyof StatusSnapshot;
/** A reader takes the other sections that it needs from the snapshot, so that none is read twice. */
type Reader<S extends Section> = (sources: SnapshotSources, snapshot: StatusSnapshot) => StatusSnapshot[S];

const READERS: { readonly [S in Section]: Reader<S> } = {
  clock: ({ wallClock }) => Math.floor(wallClock()),
  self: readSelf,
  resources: ({ engine }) => engine.inspector.resources(),
  dns: ({ dns }) => dns?.status,
  backup: ({ backupSchedule }) => backupSchedule?.status,
  readiness: ({ checker }) => checker.check(),
  placement: ({ engine }) => engine.placement,
  placed: ({ engine, config, placement }) => reportPlacement(engine, config, placement),
  leaderships: ({ consensus }) =>
    new Map(Array.from(consensus.buckets, ([stored, { state }]) => [stored, state.leadership])),
  lockBucket: ({ consensus }) => consensus.findDefaultName(),
  writeErrors: readWriteErrors,
  // Without a bucket, this finds only the errors that affect the whole peer.
  peerWriteError: ({ engine }) => engine.inspector.findWriteError('', undefined),
  bucketChecks: readBucketChecks,
  copies: readCopies,
  replication: ({ engine, ephemeral }) =>
    engine.inspector.replication({ countExpiring: (bucket) => ephemeral.countExpiring(bucket) }),
  peers: ({ getPeers }) => getPeers(),
  overlay: readOverlay,
  clusterIdentity: ({ engine }) => engine.inspector.describeCluster(),
  unreachable: readUnreachable,
  writeWaits: readWriteWaits,
  links: ({ engine }) => engine.inspector.responsiveLinks(),
  replica: readReplica,
  speed: readSpeed,
  load: ({ engine: { inspector } }) => ({
    links: inspector.linkCount,
    behind: inspector.lagByName(),
    flushMs: inspector.flushMs ?? null,
    memoryBytes: readResidentBytes(),
  }),
  tables: ({ engine, tables }) => [...tables.read(), ...engine.inspector.tables()],
  limitWarnings: ({ engine, tables }) =>
    listLimitWarnings([...tables.read('capacity'), ...engine.inspector.tables('capacity')]),
  latency: ({ latency }) => latency.read(),
  counters: ({ engine, reads, pipelining, pubsub, lagGuard, backupSchedule }) => ({
    ...engine.inspector.counters,
    ...reads.counters,
    ...pipelining,
    topicGaps: pubsub.gaps,
    laggedReads: lagGuard.laggedReads,
    ...(backupSchedule && { backupFailures: backupSchedule.failures }),
  }),
  activity: ({ engine, security }) => ({
    ...engine.inspector.activity,
    refusals: security?.refusalCounts ?? new Map(),
  }),
};

/** Reads nothing yet. Each section is read once, at its first use. */
export function takeSnapshot(sources: SnapshotSources): StatusSnapshot {
  const sections = new Map<Section, unknown>();
  const snapshot: StatusSnapshot = new Proxy({} as StatusSnapshot, {
    get(_target, name: Section) {
      // For example, `await` looks up `then`.
      if (!Object.hasOwn(READERS, name)) return undefined;
      if (!sections.has(name)) sections.set(name, READERS[name](sources, snapshot));
      return sections.get(name);
    },
  });
  return snapshot;
}

function readSelf({ engine, config, address, security, startedAt }: SnapshotSources): StatusSnapshot['self'] {
  return {
    id: engine.peerId,
    name: config.name,
    url: address.url,
    version: VERSION,
    cluster: config.cluster.name,
    ...engine.inspector.labels(),
    ...(security && {
      fingerprint: security.keyring.trustStore.self,
      certificateExpiresAt: security.keyring.credentials.expiresAt,
    }),
    ...(security?.jwtKeys && { jwtKeys: security.jwtKeys.status }),
    ...(allowsUnauthenticated(config) && { insecure: true }),
    uptimeMs: Math.round(performance.now() - startedAt),
    storage: config.storage,
    ...(config.temporary && { temporary: true }),
    durability: config.durability,
  };
}

function readWriteErrors(
  { engine }: SnapshotSources,
  { leaderships }: StatusSnapshot,
): StatusSnapshot['writeErrors'] {
  const errors = engine.buckets().flatMap(({ name }) => {
    const error =
      engine.writeRefusal?.toBody() ?? engine.inspector.findWriteError(name, leaderships.get(name));
    return error ? [[name, error] as const] : [];
  });
  return new Map(errors);
}

function readBucketChecks(
  { engine, consensus, getDecider }: SnapshotSources,
  { leaderships, writeErrors, clock }: StatusSnapshot,
): StatusSnapshot['bucketChecks'] {
  const checks = engine.buckets().map(({ name }) => {
    const raft = leaderships.get(name);
    const pending = consensus.buckets.get(name)?.state.transactions ?? [];
    const leadership = raft && { ...raft, ...summarizeTransactions(pending, clock) };
    const writeError = writeErrors.get(name);
    const decider = getDecider().findDecider(name);
    const deciders = decider && [engine.inspector.identifyPeer(decider).name ?? decider];
    const check = {
      ...(leadership && { leadership }),
      ...(deciders && { deciders }),
      ...(writeError && { writeError }),
    };
    return [name, check] as const;
  });
  return Object.fromEntries(checks);
}

/** Reports only numbers, because a caller may have no access to the other buckets of a transaction. */
function summarizeTransactions(
  all: readonly PendingTransaction[],
  now: number,
): Pick<Leadership, 'transactions'> {
  if (all.length === 0) return {};
  const lockedKeys = all.reduce((sum, transaction) => sum + transaction.lockedKeys, 0);
  const ages = all.map(({ startedAt }) => now - startedAt);
  const oldestMs = Math.round(Math.max(0, ...ages));
  return { transactions: { pending: all.length, lockedKeys, oldestMs } };
}

function readCopies({ engine, ephemeral }: SnapshotSources): LocalCopy[] {
  const { view, error } = engine.state;
  return engine.buckets().map((bucket) => {
    const { name, copy, vector, recentWriters } = bucket;
    const hasSize = !error && parseStoredName(name).shard !== undefined;
    const contents = {
      ...engine.inspector.describeBucket(bucket, ephemeral.countExpiring(name)),
      ...(hasSize && { bytes: view.estimateBytes?.(name) ?? 0 }),
      hash: hasUncoveredDeletes(bucket) ? null : bucket.stateHash.toText(),
    };
    return { name, state: copy, contents, vector, recentWriters };
  });
}

function readOverlay({ engine: { inspector } }: SnapshotSources): StatusSnapshot['overlay'] {
  const permanent = inspector.peers('direct').filter(({ temporary }) => !temporary);
  const peers = permanent.map((row) => {
    const { id, url, state } = row;
    const authenticatedUrl = state === 'connected' ? inspector.findAuthenticatedUrl(row) : undefined;
    return { id, url, state, authenticatedUrl };
  });
  return { peers, isPartialView: inspector.isPartialView };
}

function readUnreachable({ engine: { inspector } }: SnapshotSources): StatusSnapshot['unreachable'] {
  const identified = inspector.silentPeers().flatMap((peer) => {
    const { id, name, url } = peer;
    return id === null ? [] : { id, name, url, silentMs: inspector.measureSilenceMs(peer) };
  });
  return identified.slice(0, MAX_LISTED_PEERS);
}

function readReplica({ engine: { inspector } }: SnapshotSources): StatusSnapshot['replica'] {
  const { writerId, trustHash, memoryState } = inspector;
  return {
    writerId,
    ...(trustHash !== undefined && { trustHash }),
    protocol: { min: PROTOCOL_MIN, max: PROTOCOL_MAX },
    ...(memoryState !== 'ok' && { memory: memoryState }),
    ...inspector.replacedMembers(),
  };
}

function readWriteWaits({ engine, config }: SnapshotSources): StatusSnapshot['writeWaits'] {
  const waits = engine.inspector.describeWriteWaits();
  const defaults = Object.entries(config.bucketDefaults ?? {});
  const configured = defaults.flatMap(([bucket, { acks }]) =>
    acks === undefined ? [] : [[bucket, acks] as const],
  );
  if (!waits || configured.length === 0) return waits;
  return { ...waits, configured: Object.fromEntries(configured) };
}

function readSpeed({ engine, security, lagGuard, eventLoop }: SnapshotSources): StatusSnapshot['speed'] {
  const { flushMs } = engine.inspector;
  const blocks = eventLoop.read();
  const throttled = security?.throttled.list() ?? [];
  const lateHolders = engine.inspector.listLateHolders().slice(0, MAX_LISTED_PEERS);
  const keepsPausing = performance.now() < engine.lag.keepsPausingUntil;
  return {
    ...(lateHolders.length > 0 && { lateHolders }),
    ...(blocks && { eventLoop: blocks }),
    ...(lagGuard.hasDelayedReads && { isLagging: true }),
    ...(keepsPausing && { keepsPausing }),
    ...(flushMs !== undefined && { flushMs }),
    ...(throttled.length > 0 && { throttled }),
  };
}

/** Returns 0 if the size cannot be read, because the process is out of file descriptors. */
function readResidentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return 0;
  }
}
