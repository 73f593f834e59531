import { setTimeout as sleep } from 'node:timers/promises';
import type { FastifyInstance } from 'fastify';
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { TableUsage } from '../../../model/base/table-size-metrics.js';
import type { Leadership } from '../../../model/consensus/leadership.js';
import { MEMORY_STATES } from '../../../model/heap-pressure-levels.js';
import type { Dispatcher, Services } from '../../../services/dispatcher.js';
import { bucketWarning } from '../../../contract/schemas/buckets.js';
import { type ConnectorStatus, connectorStatus } from '../../../contract/schemas/connectors.js';
import { toWriteError } from '../../../contract/types/health.js';
import type { PeerInfo, PeerSync, Status, Percentiles } from '../../../contract/schemas/status.js';

/** Histogram buckets in seconds. They range from an in-memory read to a slow disk. */
const DURATIONS = [0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5];
/** The longest time that a scrape waits for the file system, in milliseconds. */
const DISK_SPACE_TIMEOUT_MS = 100;

interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** The state that one scrape reports. */
interface Scrape extends Status {
  readonly isReady: boolean;
  readonly knownPeers: readonly PeerInfo[];
  /** The most recently measured disk space. It is absent if the peer does not store data on disk. */
  readonly diskSpace: DiskSpace | undefined;
  readonly tables: readonly TableUsage[];
  readonly connectors: readonly ConnectorStatus[];
}

/** A value and its label values. */
type Sample = readonly [value: number, ...labels: string[]];

/** The gauges. They are computed on each scrape. */
export const GAUGES: readonly (readonly [
  name: string,
  help: string,
  read: (scrape: Scrape) => readonly Sample[],
  ...labelNames: string[],
])[] = [
  ['ready', '1 if the peer is ready for requests, as /readyz reports.', ({ isReady }) => [[Number(isReady)]]],
  ['in_sync', '1 if all linked peers have the same writes.', ({ inSync }) => [[Number(inSync)]]],
  ['read_only', '1 if the peer currently rejects all writes.', ({ readOnly }) => [[Number(readOnly)]]],
  [
    'writable',
    '1 if a write to the bucket would succeed now, at this peer or at its current leader.',
    sampleWritable,
    'bucket',
  ],
  [
    'bucket_warnings',
    'Buckets with a problem in their definition or placement, by the code of the warning.',
    ({ bucketWarnings = [] }) =>
      countBy(bucketWarning.shape.code.options, bucketWarnings, ({ code }) => code),
    'code',
  ],
  [
    'bucket_copies_incomplete',
    'Copies of a bucket with selectors or shards that the assigned peers have yet to complete.',
    ({ placement = {} }) =>
      Object.entries(placement).map(([bucket, { copies }]) => [copies.assigned - copies.complete, bucket]),
    'bucket',
  ],
  [
    'write_success_ratio',
    'Fraction of local writes in the last 5 minutes that did not fail because of a fault of the peer.',
    ({ latency: { writes } }) => (writes ? [[writes.successRate]] : []),
  ],
  [
    'write_duration_seconds',
    'Local write latency over the last 5 minutes.',
    ({ latency }) => percentiles(latency.writes),
    'quantile',
  ],
  [
    'replication_delay_seconds',
    'Replication latency from other peers to this peer over the last 5 minutes.',
    ({ latency }) => percentiles(latency.replication),
    'quantile',
  ],
  [
    'keys',
    'Live keys. Each set member counts as a key.',
    (scrape) => byBucket(scrape, ({ keys }) => keys),
    'bucket',
  ],
  [
    'tombstones',
    'Tombstones that have not been garbage-collected yet.',
    (scrape) => byBucket(scrape, ({ tombstones }) => tombstones),
    'bucket',
  ],
  [
    'is_leader',
    '1 if this peer is the leader of the bucket.',
    (scrape) => byConsensusBucket(scrape, ({ role }) => role === 'leader'),
    'bucket',
  ],
  [
    'has_leader',
    '1 if this peer is the leader of the bucket, or is currently in contact with the leader. NaN at a non-voter that does not know, because it has no link to the leader.',
    (scrape) =>
      byConsensusBucket(scrape, ({ leader, presumedLeader }) => (presumedLeader ? NaN : leader !== null)),
    'bucket',
  ],
  [
    'voter_failure_tolerance',
    'How many more voters may fail before the bucket stops accepting writes. Negative without a quorum.',
    (scrape) => byConsensusBucket(scrape, ({ failureTolerance }) => failureTolerance),
    'bucket',
  ],
  [
    'voters_missing',
    'Voters that are unreachable, or that came back without their data and cannot vote.',
    (scrape) =>
      byConsensusBucket(scrape, ({ voters }) => voters.filter(({ state }) => state !== 'up').length),
    'bucket',
  ],
  [
    'transactions_pending',
    'Transactions over several buckets that have not finished in this bucket.',
    (scrape) => byConsensusBucket(scrape, ({ transactions }) => transactions?.pending ?? 0),
    'bucket',
  ],
  [
    'transaction_oldest_seconds',
    'The age of the oldest pending transaction, or 0 if there is none.',
    (scrape) => byConsensusBucket(scrape, ({ transactions }) => (transactions?.oldestMs ?? 0) / 1000),
    'bucket',
  ],
  [
    'dns_names_failing',
    'DNS entries of `peers` whose last resolution returned no addresses.',
    ({ dns = [] }) => [[dns.filter(({ error }) => error !== undefined).length]],
  ],
  [
    'refused_peers',
    'Peers of another generation, such as survivors of a rebuilt cluster, that have recently tried to link.',
    ({ refusedPeers = [] }) => [[refusedPeers.length]],
  ],
  [
    'replaced_members',
    'Old ids of replaced peers. They count towards write quorums until they are evicted.',
    ({ replacedMembers = [] }) => [[replacedMembers.length]],
  ],
  [
    'leader_term',
    'Current Raft term of the bucket. It increases with each election.',
    (scrape) => byConsensusBucket(scrape, ({ term }) => term),
    'bucket',
  ],
  [
    'proposals_pending',
    'Writes that are waiting for a majority of the voters.',
    (scrape) => byConsensusBucket(scrape, ({ uncommitted }) => uncommitted),
    'bucket',
  ],
  [
    'peers',
    'Other peers, by state.',
    ({ knownPeers }) => countBy(STATES, knownPeers, ({ state }) => state),
    'state',
  ],
  [
    'links',
    'Links to other peers, by direction: in (accepted) or out (dialled).',
    ({ knownPeers }) => countBy(['in', 'out'], knownPeers, ({ direction }) => direction),
    'direction',
  ],
  [
    'peer_round_trip_seconds',
    'Round-trip time of a ping to another peer.',
    ({ knownPeers }) =>
      knownPeers.flatMap((peer) => (peer.rttMs === null ? [] : [[peer.rttMs / 1000, label(peer)]])),
    'peer',
  ],
  [
    'replication_lag_writes',
    'Writes that this peer has yet to receive from another peer (in), or has yet to deliver to it (out).',
    ({ peers }) => peers.flatMap(sampleLag),
    'peer',
    'direction',
  ],
  ['disk_file_bytes', 'Total size of the data files.', ({ disk }) => (disk ? [[disk.fileBytes]] : [])],
  ['disk_live_bytes', 'Live data in the data files.', ({ disk }) => (disk ? [[disk.liveBytes]] : [])],
  [
    'disk_available_bytes',
    'Free space on the file system of the data directory.',
    ({ diskSpace }) => (diskSpace ? [[diskSpace.freeBytes]] : []),
  ],
  [
    'disk_size_bytes',
    'Total size of the file system of the data directory.',
    ({ diskSpace }) => (diskSpace ? [[diskSpace.totalBytes]] : []),
  ],
  [
    'memory_state',
    'State of the heap: 0 ok, 1 warning, 2 full (new keys are rejected), 3 critical (only deletes are accepted).',
    ({ memory }) => (memory ? [[MEMORY_STATES.indexOf(memory.state)]] : []),
  ],
  [
    'memory_used_bytes',
    'Estimated live heap of the process.',
    ({ memory }) => (memory ? [[memory.usedBytes]] : []),
  ],
  [
    'memory_limit_bytes',
    'Live heap at which the peer rejects new keys.',
    ({ memory }) => (memory ? [[memory.limitBytes]] : []),
  ],
  [
    'memory_index_bytes',
    'Estimated heap of the key index.',
    ({ memory }) => (memory ? [[memory.indexBytes]] : []),
  ],
  [
    'backup_age_seconds',
    "Age of the cluster's last verified scheduled backup. +Inf if none has succeeded.",
    ({ backup }) => (backup ? [[(backup.ageMs ?? Infinity) / 1000]] : []),
  ],
  [
    'backup_interval_seconds',
    'Configured interval between scheduled backups.',
    ({ backup }) => (backup ? [[backup.everyMs / 1000]] : []),
  ],
  [
    'backup_failing',
    '1 if a scheduled backup has failed at any peer, and no later one has succeeded.',
    ({ backup }) => (backup ? [[Number(backup.lastError !== null)]] : []),
  ],
  [
    'connector_state',
    '1 for the current state of a connector, and 0 for the other states.',
    ({ connectors }) =>
      connectors.flatMap(({ name, state }) =>
        connectorStatus.shape.state.options.map((one): Sample => [Number(one === state), name, one]),
      ),
    'connector',
    'state',
  ],
  [
    'connector_lag_seconds',
    "For how long a connector's target has been behind its source.",
    (scrape) => byConnector(scrape, ({ lagMs }) => lagMs / 1000),
    'connector',
  ],
  [
    'connector_records_per_second',
    'Records that a connector delivered per second in the last minute.',
    (scrape) => byConnector(scrape, ({ recordsPerSecond }) => recordsPerSecond),
    'connector',
  ],
  [
    'connector_success_ratio',
    "Fraction of a connector's attempts in the last minute that succeeded.",
    (scrape) => byConnector(scrape, ({ successRate }) => successRate),
    'connector',
  ],
  [
    'connector_dead_letters',
    'Keys that a connector could not deliver.',
    (scrape) => byConnector(scrape, ({ deadLetters }) => deadLetters),
    'connector',
  ],
  [
    'table_size',
    'Size of an in-memory table: entries, or bytes if its name ends in _bytes.',
    ({ tables }) => tables.map(({ name, size }) => [size, name]),
    'table',
  ],
  [
    'table_limit',
    'Maximum size of an in-memory table, in the unit of rumeur_table_size.',
    ({ tables }) => tables.map(({ name, limit }) => [limit, name]),
    'table',
  ],
];

/** The metric name and help text of each status counter. The counters start at 0 when the peer starts. */
export const COUNTERS: Readonly<Record<string, readonly [name: string, help: string]>> = {
  writes: ['writes_total', 'Writes made on this peer.'],
  conflicts: [
    'conflicts_total',
    'Writes from other peers that lost against the local value, usually because they were concurrent.',
  ],
  pushesReceived: ['pushes_received_total', 'Writes received by broadcast, including duplicates.'],
  pushesDuplicate: ['pushes_duplicate_total', 'Writes received by broadcast that this peer already had.'],
  pushesSent: ['pushes_sent_total', 'Writes sent or forwarded by broadcast.'],
  deltaEntriesReceived: ['deltas_received_total', 'Writes received by anti-entropy.'],
  deltaEntriesSent: ['deltas_sent_total', 'Writes sent by anti-entropy.'],
  rounds: ['anti_entropy_rounds_total', 'Anti-entropy rounds that this peer started.'],
  divergences: [
    'divergences_total',
    'Comparisons that found equal version vectors but different data. Should be 0.',
  ],
  repaired: ['repaired_total', 'Entries received by repair.'],
  backupFailures: ['backup_failures_total', 'Scheduled backups that failed at this peer.'],
  bytesSent: ['sent_bytes_total', 'Bytes sent to other peers.'],
  bytesReceived: ['received_bytes_total', 'Bytes received from other peers.'],
};

const STATES = ['connected', 'alive', 'connecting', 'suspect', 'down'];

const percentiles = (times: Percentiles | undefined): Sample[] =>
  [[times?.p50Ms, '0.5'] as const, [times?.p95Ms, '0.95'] as const, [times?.p99Ms, '0.99'] as const].flatMap(
    ([ms, quantile]) => (typeof ms === 'number' ? [[ms / 1000, quantile]] : []),
  );

const byBucket = ({ buckets }: Scrape, read: (bucket: Status['buckets'][string]) => number): Sample[] =>
  Object.entries(buckets).map(([bucket, status]) => [read(status), bucket]);

const byConnector = ({ connectors }: Scrape, read: (status: ConnectorStatus) => number | null): Sample[] =>
  connectors.flatMap((status) => {
    const value = read(status);
    return value === null ? [] : [[value, status.name]];
  });

/** Covers the buckets for which this peer forwards writes too. */
function sampleWritable({ buckets, placement, bucketWarnings = [] }: Scrape): Sample[] {
  const blocked = new Set(bucketWarnings.filter(toWriteError).map(({ bucket }) => bucket));
  return Object.keys({ ...buckets, ...placement })
    .filter((name) => placement?.[name]?.access !== 'none')
    .map((name) => [Number(!buckets[name]?.writeError && !blocked.has(name)), name]);
}

const byConsensusBucket = (
  { buckets }: Scrape,
  read: (leadership: Leadership) => number | boolean,
): Sample[] =>
  Object.entries(buckets).flatMap(([bucket, { leadership }]) =>
    leadership ? [[Number(read(leadership)), bucket]] : [],
  );

/**
 * Returns the lag samples for one peer. Disconnected peers are skipped, because there may be thousands of
 * them and their lag is computed from an outdated announcement.
 */
const sampleLag = (peer: PeerSync): Sample[] =>
  peer.state === 'alive'
    ? []
    : [
        [peer.behind, label(peer), 'in'],
        [peer.ahead, label(peer), 'out'],
      ];

/**
 * Returns the metric label for a peer. The address is preferred, because names are not unique and Prometheus
 * identifies targets by address.
 */
const label = ({ url, name, id }: PeerInfo | PeerSync): string =>
  url?.replace(/^https?:\/\//, '') ?? name ?? id ?? '';

const countBy = <T>(
  groups: readonly string[],
  all: readonly T[],
  getGroup: (item: T) => string | null,
): Sample[] => groups.map((group) => [all.filter((item) => getGroup(item) === group).length, group]);

/**
 * Adds the `/metrics` route for Prometheus. If a metric is used only by this route, its collection starts at
 * the first scrape.
 */
export function addMetrics(app: FastifyInstance, service: Services, options: MetricsOptions): void {
  let registry: Registry | undefined;
  const diskSpace = new DiskSpaceCache(options.diskSpace);
  let connectors: Scrape['connectors'] | null;
  app.get('/metrics', async (_request, reply) => {
    [connectors] = await Promise.all([service.readConnectors(), diskSpace.refresh()]);
    registry ??= openRegistry(options, () => ({
      ...collect(service, diskSpace),
      connectors: connectors ?? [],
      tables: options.readTables(),
    }));
    const texts = await Promise.all([registry, getProcessRegistry()].map((item) => item.metrics()));
    return reply.header('content-type', registry.contentType).send(texts.join('\n'));
  });
}

export interface MetricsOptions {
  readonly meter: Dispatcher['meter'];
  /** Returns the free and total space of the file system that holds the data. */
  readonly diskSpace: () => Promise<DiskSpace | undefined>;
  /** Returns the usage of every registered table. */
  readonly readTables: () => readonly TableUsage[];
}

/** Caches the disk space, so that a hung disk does not block scrapes. At most one query is pending. */
class DiskSpaceCache {
  readonly #read: MetricsOptions['diskSpace'];
  #pending: Promise<void> | undefined;
  latest: DiskSpace | undefined;

  constructor(read: MetricsOptions['diskSpace']) {
    this.#read = read;
  }

  async refresh(): Promise<void> {
    this.#pending ??= this.#read().then((found) => {
      this.latest = found;
      this.#pending = undefined;
    });
    await Promise.race([this.#pending, sleep(DISK_SPACE_TIMEOUT_MS, undefined, { ref: false })]);
  }
}

const prefix = 'rumeur_';
let sharedRegistry: Registry | undefined;

/**
 * Returns the process metrics. All peers of a process share one registry, because its collectors cannot be
 * stopped.
 */
function getProcessRegistry(): Registry {
  if (sharedRegistry) return sharedRegistry;
  collectDefaultMetrics({ register: (sharedRegistry = new Registry()), prefix });
  // Remove these gauges, because Prometheus reserves the suffix `_total` for counters. They are only the sums
  // of the per-type gauges.
  for (const kind of ['handles', 'requests', 'resources']) {
    sharedRegistry.removeSingleMetric(`${prefix}nodejs_active_${kind}_total`);
  }
  return sharedRegistry;
}

function openRegistry({ meter }: MetricsOptions, readScrape: () => Scrape): Registry {
  const registry = new Registry();
  const registers = [registry];
  // All metrics of one scrape share one snapshot of the status.
  let scrape: Scrape | undefined;
  const refresh = (): Scrape => {
    if (!scrape) setImmediate(() => (scrape = undefined));
    return (scrape ??= readScrape());
  };
  for (const [name, help, read, ...labelNames] of GAUGES) {
    const gauge = new Gauge({
      name: prefix + name,
      help,
      registers,
      labelNames,
      collect() {
        this.reset();
        const samples = read(refresh());
        // Remove the gauge's default sample. Otherwise a gauge without labels would report 0 when it has no
        // value.
        if (samples.length === 0 && labelNames.length === 0) this.remove();
        for (const [value, ...labels] of samples) this.labels(...labels).set(value);
      },
    });
    // Report the gauge as a summary, because Prometheus allows the `quantile` label only in summaries. The
    // `Summary` class of prom-client cannot be used, because it does not accept precomputed quantiles.
    if (labelNames.includes('quantile')) Object.assign(gauge, { type: 'summary' });
  }
  for (const [counter, [name, help]] of Object.entries(COUNTERS)) {
    new Counter({
      name: prefix + name,
      help,
      registers,
      collect() {
        this.reset();
        this.inc(refresh().counters[counter] ?? 0);
      },
    });
  }
  const durations = new Histogram({
    name: `${prefix}operation_duration_seconds`,
    help: 'Duration of operations requested over Socket.IO or HTTP, by outcome: ok or the error code.',
    labelNames: ['operation', 'outcome'],
    buckets: DURATIONS,
    registers,
  });
  meter.observer = (operation, outcome, seconds) => durations.observe({ operation, outcome }, seconds);
  return registry;
}

function collect(service: Services, { latest }: DiskSpaceCache): Omit<Scrape, 'tables' | 'connectors'> {
  const { store, sync } = service.status.health();
  const isReady = store === undefined && sync === undefined;
  return { ...service.status.status(), isReady, knownPeers: service.cluster.getPeers(), diskSpace: latest };
}
