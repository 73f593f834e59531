import { setTimeout as sleep } from 'node:timers/promises';
import type { FastifyInstance } from 'fastify';
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { TableUsage } from '../../../model/base/table-registry.js';
import type { Leadership } from '../../../model/consensus/leadership.js';
import { MEMORY_STATES } from '../../../model/memory-state.js';
import type { Dispatcher, Services } from '../../../services/dispatcher.js';
import { bucketWarning } from '../../../contract/schemas/buckets.js';
import { type ConnectorStatus, connectorStatus } from '../../../contract/schemas/connectors.js';
import { toWriteError } from '../../../contract/types/health.js';
import type { PeerInfo, PeerSync, Status, Percentiles } from '../../../contract/schemas/status.js';
import { toPeerLabel } from './peer-label.js';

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

interface Sample {
  readonly value: number;
  /** The label values, in the order of the gauge's `labelNames`. */
  readonly labels: readonly string[];
}

interface GaugeDefinition {
  readonly name: string;
  readonly help: string;
  readonly labelNames?: readonly string[];
  readonly read: (scrape: Scrape) => readonly Sample[];
}

/** The gauges. They are computed on each scrape. */
export const GAUGES: readonly GaugeDefinition[] = [
  {
    name: 'ready',
    help: '1 if the peer is ready for requests, as /readyz reports.',
    read: ({ isReady }) => single(isReady),
  },
  {
    name: 'in_sync',
    help: '1 if all linked peers have the same writes.',
    read: ({ inSync }) => single(inSync),
  },
  {
    name: 'read_only',
    help: '1 if the peer currently rejects all writes.',
    read: ({ readOnly }) => single(readOnly),
  },
  {
    name: 'writable',
    help: '1 if a write to the bucket would succeed now, at this peer or at its current leader.',
    labelNames: ['bucket'],
    read: sampleWritable,
  },
  {
    name: 'bucket_warnings',
    help: 'Buckets with a problem in their definition or placement, by the code of the warning.',
    labelNames: ['code'],
    read: ({ bucketWarnings = [] }) =>
      countBy(bucketWarning.shape.code.options, bucketWarnings, ({ code }) => code),
  },
  {
    name: 'bucket_copies_incomplete',
    help: 'Copies of a bucket with selectors or shards that the assigned peers have yet to complete.',
    labelNames: ['bucket'],
    read: ({ placement = {} }) =>
      Object.entries(placement).map(([bucket, { copies }]) =>
        sample(copies.assigned - copies.complete, bucket),
      ),
  },
  {
    name: 'write_success_ratio',
    help: 'Fraction of local writes in the last 4 to 5 minutes that did not fail because of a fault of the peer.',
    read: ({ latency }) => single(latency.writes?.successRate),
  },
  {
    name: 'write_duration_seconds',
    help: 'Local write latency over the last 4 to 5 minutes.',
    labelNames: ['quantile'],
    read: ({ latency }) => percentiles(latency.writes),
  },
  {
    name: 'replication_delay_seconds',
    help: 'Replication latency from other peers to this peer over the last 4 to 5 minutes.',
    labelNames: ['quantile'],
    read: ({ latency }) => percentiles(latency.replication),
  },
  {
    name: 'keys',
    help: 'Live keys. Each set member counts as a key.',
    labelNames: ['bucket'],
    read: (scrape) => byBucket(scrape, ({ keys }) => keys),
  },
  {
    name: 'tombstones',
    help: 'Tombstones that have not been garbage-collected yet.',
    labelNames: ['bucket'],
    read: (scrape) => byBucket(scrape, ({ tombstones }) => tombstones),
  },
  {
    name: 'is_leader',
    help: '1 if this peer is the leader of the bucket.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, ({ role }) => role === 'leader'),
  },
  {
    name: 'has_leader',
    help: '1 if this peer is the leader of the bucket, or is currently in contact with the leader. NaN at a non-voter that does not know, because it has no link to the leader.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, hasLeader),
  },
  {
    name: 'voter_failure_tolerance',
    help: 'How many more voters may fail before the bucket stops accepting writes. Negative without a quorum.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, ({ failureTolerance }) => failureTolerance),
  },
  {
    name: 'voters_missing',
    help: 'Voters that are unreachable, or that came back without their data and cannot vote.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, countMissingVoters),
  },
  {
    name: 'transactions_pending',
    help: 'Transactions over several buckets that have not finished in this bucket.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, ({ transactions }) => transactions?.pending ?? 0),
  },
  {
    name: 'transaction_oldest_seconds',
    help: 'The age of the oldest pending transaction, or 0 if there is none.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, ({ transactions }) => toSeconds(transactions?.oldestMs ?? 0)),
  },
  {
    name: 'dns_names_failing',
    help: 'DNS entries of `peers` whose last resolution returned no addresses.',
    read: ({ dns = [] }) => single(dns.filter(({ error }) => error !== undefined).length),
  },
  {
    name: 'refused_peers',
    help: 'Peers of another generation, such as survivors of a rebuilt cluster, that have recently tried to link.',
    read: ({ refusedPeers = [] }) => single(refusedPeers.length),
  },
  {
    name: 'replaced_members',
    help: 'Old ids of replaced peers. They count towards write quorums until they are evicted.',
    read: ({ replacedMembers = [] }) => single(replacedMembers.length),
  },
  {
    name: 'leader_term',
    help: 'Current Raft term of the bucket. It increases with each election.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, ({ term }) => term),
  },
  {
    name: 'proposals_pending',
    help: 'Writes that are waiting for a majority of the voters.',
    labelNames: ['bucket'],
    read: (scrape) => byConsensusBucket(scrape, ({ uncommitted }) => uncommitted),
  },
  {
    name: 'peers',
    help: 'Other peers, by state.',
    labelNames: ['state'],
    read: ({ knownPeers }) => countBy(STATES, knownPeers, ({ state }) => state),
  },
  {
    name: 'links',
    help: 'Links to other peers, by direction: in (accepted) or out (dialled).',
    labelNames: ['direction'],
    read: ({ knownPeers }) => countBy(['in', 'out'], knownPeers, ({ direction }) => direction),
  },
  {
    name: 'peer_round_trip_seconds',
    help: 'Round-trip time of a ping to another peer.',
    labelNames: ['peer'],
    read: ({ knownPeers }) =>
      knownPeers.flatMap((peer) => sampleDuration(peer.rttMs, toPeerLabel(peer, knownPeers))),
  },
  {
    name: 'replication_lag_writes',
    help: 'Writes that this peer has yet to receive from another peer (in), or has yet to deliver to it (out).',
    labelNames: ['peer', 'direction'],
    read: ({ peers }) => peers.flatMap((peer) => sampleLag(peer, peers)),
  },
  {
    name: 'disk_file_bytes',
    help: 'Total size of the data files.',
    read: ({ disk }) => single(disk?.fileBytes),
  },
  {
    name: 'disk_live_bytes',
    help: 'Live data in the data files.',
    read: ({ disk }) => single(disk?.liveBytes),
  },
  {
    name: 'disk_available_bytes',
    help: 'Free space on the file system of the data directory.',
    read: ({ diskSpace }) => single(diskSpace?.freeBytes),
  },
  {
    name: 'disk_size_bytes',
    help: 'Total size of the file system of the data directory.',
    read: ({ diskSpace }) => single(diskSpace?.totalBytes),
  },
  {
    name: 'memory_state',
    help: 'State of the heap: 0 ok, 1 warning, 2 full (new keys are rejected), 3 critical (only deletes are accepted).',
    read: ({ memory }) => (memory ? single(MEMORY_STATES.indexOf(memory.state)) : []),
  },
  {
    name: 'memory_used_bytes',
    help: 'Estimated live heap of the process.',
    read: ({ memory }) => single(memory?.usedBytes),
  },
  {
    name: 'memory_limit_bytes',
    help: 'Live heap at which the peer rejects new keys.',
    read: ({ memory }) => single(memory?.limitBytes),
  },
  {
    name: 'memory_index_bytes',
    help: 'Estimated heap of the key index.',
    read: ({ memory }) => single(memory?.indexBytes),
  },
  {
    name: 'backup_age_seconds',
    help: "Age of the cluster's last verified scheduled backup. +Inf if none has succeeded.",
    read: ({ backup }) => (backup ? sampleDuration(backup.ageMs ?? Infinity) : []),
  },
  {
    name: 'backup_interval_seconds',
    help: 'Configured interval between scheduled backups.',
    read: ({ backup }) => sampleDuration(backup?.everyMs),
  },
  {
    name: 'backup_failing',
    help: '1 if a scheduled backup has failed at any peer, and no later one has succeeded.',
    read: ({ backup }) => (backup ? single(backup.lastError !== null) : []),
  },
  {
    name: 'jwt_keys',
    help: 'Public keys that verify JWTs. At 0, the peer refuses every JWT.',
    read: ({ jwtKeys }) => single(jwtKeys?.count),
  },
  {
    name: 'jwt_keys_failing',
    help: '1 if the last load of the keys that verify JWTs failed.',
    read: ({ jwtKeys }) => (jwtKeys ? single(jwtKeys.error !== undefined) : []),
  },
  {
    name: 'connector_state',
    help: '1 for the current state of a connector, and 0 for the other states.',
    labelNames: ['connector', 'state'],
    read: ({ connectors }) => connectors.flatMap(sampleConnectorStates),
  },
  {
    name: 'connector_lag_seconds',
    help: "For how long a connector's target has been behind its source.",
    labelNames: ['connector'],
    read: (scrape) => byConnector(scrape, ({ lagMs }) => toSeconds(lagMs)),
  },
  {
    name: 'connector_records_per_second',
    help: 'Records that a connector delivered per second in the last minute.',
    labelNames: ['connector'],
    read: (scrape) => byConnector(scrape, ({ recordsPerSecond }) => recordsPerSecond),
  },
  {
    name: 'connector_success_ratio',
    help: "Fraction of a connector's attempts in the last minute that succeeded.",
    labelNames: ['connector'],
    read: (scrape) => byConnector(scrape, ({ successRate }) => successRate),
  },
  {
    name: 'connector_dead_letters',
    help: 'Keys that a connector could not deliver.',
    labelNames: ['connector'],
    read: (scrape) => byConnector(scrape, ({ deadLetters }) => deadLetters),
  },
  {
    name: 'table_size',
    help: 'Size of an in-memory table: entries, or bytes if its name ends in _bytes.',
    labelNames: ['table'],
    read: ({ tables }) => tables.map(({ name, size }) => sample(size, name)),
  },
  {
    name: 'table_limit',
    help: 'Maximum size of an in-memory table, in the unit of rumeur_table_size.',
    labelNames: ['table'],
    read: ({ tables }) => tables.map(({ name, limit }) => sample(limit, name)),
  },
  {
    name: 'table_usage_ratio',
    help: 'Used part of a table whose kind is capacity or queue. At 1, the table refuses its largest caller.',
    labelNames: ['table', 'kind'],
    read: ({ tables }) =>
      tables.filter(({ kind }) => kind !== 'cache').map(({ name, kind, usage }) => sample(usage, name, kind)),
  },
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
  visibleTimeouts: ['visible_timeouts_total', 'Visible writes whose wait for a holder has run out.'],
  laggedReads: ['lagged_reads_total', 'Reads that waited for this peer to catch up after a lag.'],
  topicGaps: ['topic_gaps_total', 'Gaps in topic messages that this peer reported to its subscribers.'],
  backupFailures: ['backup_failures_total', 'Scheduled backups that failed at this peer.'],
  valueCacheHits: ['value_cache_hits_total', 'Reads by key that the value cache served.'],
  valueCacheMisses: ['value_cache_misses_total', 'Reads of a stored write that the value cache lacked.'],
  pipelinedCalls: ['pipelined_calls_total', 'Calls received from library clients, including their probes.'],
  pipelinedPackets: ['pipelined_packets_total', 'Packets in which the calls of library clients arrived.'],
  bytesSent: ['sent_bytes_total', 'Bytes sent to other peers.'],
  bytesReceived: ['received_bytes_total', 'Bytes received from other peers.'],
};

const STATES = ['connected', 'alive', 'connecting', 'suspect', 'down'];

const toSeconds = (ms: number): number => ms / 1000;

/** Prometheus represents true as 1 and false as 0. */
const sample = (value: number | boolean, ...labels: string[]): Sample => ({ value: Number(value), labels });

/** Returns the only sample of a gauge without labels, or none if the value is unknown. */
const single = (value: number | boolean | undefined): Sample[] =>
  value === undefined ? [] : [sample(value)];

/** Returns one sample in seconds, or none if the duration is unknown. */
const sampleDuration = (ms: number | null | undefined, ...labels: string[]): Sample[] =>
  typeof ms === 'number' ? [sample(toSeconds(ms), ...labels)] : [];

const percentiles = (times: Percentiles | undefined): Sample[] => [
  ...sampleDuration(times?.p50Ms, '0.5'),
  ...sampleDuration(times?.p95Ms, '0.95'),
  ...sampleDuration(times?.p99Ms, '0.99'),
];

function hasLeader({ leader, presumedLeader }: Leadership): number | boolean {
  if (presumedLeader) return NaN;
  return leader !== null;
}

const countMissingVoters = ({ voters }: Leadership): number =>
  voters.filter(({ state }) => state !== 'up').length;

function sampleConnectorStates(connector: ConnectorStatus): Sample[] {
  const states = connectorStatus.shape.state.options;
  return states.map((state) => sample(state === connector.state, connector.name, state));
}

const byBucket = ({ buckets }: Scrape, read: (bucket: Status['buckets'][string]) => number): Sample[] =>
  Object.entries(buckets).map(([bucket, status]) => sample(read(status), bucket));

const byConnector = ({ connectors }: Scrape, read: (status: ConnectorStatus) => number | null): Sample[] =>
  connectors.flatMap((status) => {
    const value = read(status);
    return value === null ? [] : [sample(value, status.name)];
  });

/** Covers the buckets for which this peer forwards writes too. */
function sampleWritable({ buckets, placement = {}, bucketWarnings = [] }: Scrape): Sample[] {
  const blocked = new Set(bucketWarnings.filter(toWriteError).map(({ bucket }) => bucket));
  const names = Object.keys({ ...buckets, ...placement });
  const accessible = names.filter((name) => placement[name]?.access !== 'none');
  return accessible.map((name) => {
    const isWritable = !buckets[name]?.writeError && !blocked.has(name);
    return sample(isWritable, name);
  });
}

const byConsensusBucket = (
  { buckets }: Scrape,
  read: (leadership: Leadership) => number | boolean,
): Sample[] =>
  Object.entries(buckets).flatMap(([bucket, { leadership }]) =>
    leadership ? [sample(read(leadership), bucket)] : [],
  );

/**
 * Returns the lag samples for one peer. Live peers without a link are skipped, because there may be thousands
 * of them and their lag is unknown.
 */
function sampleLag(peer: PeerSync, all: readonly PeerSync[]): Sample[] {
  const hasNoLink = peer.state === 'alive';
  if (hasNoLink) return [];
  const name = toPeerLabel(peer, all);
  return [sample(peer.behind, name, 'in'), sample(peer.ahead, name, 'out')];
}

const countBy = <T>(
  groups: readonly string[],
  all: readonly T[],
  getGroup: (item: T) => string | null,
): Sample[] =>
  groups.map((group) => {
    const items = all.filter((item) => getGroup(item) === group);
    return sample(items.length, group);
  });

/**
 * Adds the `/metrics` route for Prometheus. If a metric is used only by this route, its collection starts at
 * the first scrape.
 */
export function addMetrics(app: FastifyInstance, services: Services, options: MetricsOptions): void {
  let registry: Registry | undefined;
  const diskSpace = new DiskSpaceCache(options.diskSpace);
  // The registry is created only once, so each scrape stores the connectors here.
  let connectors: Scrape['connectors'] | null;
  app.get('/metrics', async (_request, reply) => {
    const [currentConnectors] = await Promise.all([services.readConnectors(), diskSpace.refresh()]);
    connectors = currentConnectors;
    registry ??= openRegistry(options, () => ({
      ...collect(services, diskSpace),
      connectors: connectors ?? [],
      tables: options.readTables(),
    }));
    const registries = [registry, getProcessRegistry()];
    const texts = await Promise.all(registries.map((source) => source.metrics()));
    return reply.header('content-type', registry.contentType).send(texts.join('\n'));
  });
}

export interface MetricsOptions {
  readonly meter: Dispatcher['meter'];
  /** Returns the free and total space of the file system that holds the data. */
  readonly diskSpace: () => Promise<DiskSpace | undefined>;
  /** Returns the usage of every registered table. */
  readonly readTables: () => readonly TableUsage[];
  readonly readActivity: () => Record<'messages' | 'wakeUps', ReadonlyMap<string, number>>;
  /** Set only on a secure peer. */
  readonly refusalCounts?: ReadonlyMap<string, number> | undefined;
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

/** All peers of a process share this registry, because its collectors cannot be stopped. */
function getProcessRegistry(): Registry {
  if (sharedRegistry) return sharedRegistry;
  sharedRegistry = new Registry();
  collectDefaultMetrics({ register: sharedRegistry, prefix });
  // Remove these gauges, because Prometheus reserves the suffix `_total` for counters. They are only the sums
  // of the per-type gauges.
  for (const kind of ['handles', 'requests', 'resources']) {
    sharedRegistry.removeSingleMetric(`${prefix}nodejs_active_${kind}_total`);
  }
  return sharedRegistry;
}

/** The counters that have a label. Each reads its counts by the value of that label. */
const LABELLED_COUNTERS = [
  {
    name: 'refusals_total',
    help: 'Connections and requests that a secure peer refused for their credentials, grants or quota.',
    labelName: 'code',
    read: ({ refusalCounts }: MetricsOptions) => refusalCounts ?? [],
  },
  {
    name: 'messages_received_total',
    help: 'Messages received from other peers.',
    labelName: 'type',
    read: ({ readActivity }: MetricsOptions) => readActivity().messages,
  },
  {
    name: 'timer_wakeups_total',
    help: 'Wake-ups of the replication protocol, by the component whose timer was due first.',
    labelName: 'component',
    read: ({ readActivity }: MetricsOptions) => readActivity().wakeUps,
  },
];

function openRegistry(options: MetricsOptions, readScrape: () => Scrape): Registry {
  const registry = new Registry();
  const registers = [registry];
  // All metrics of one scrape share one snapshot of the status.
  let scrape: Scrape | undefined;
  const getScrape = (): Scrape => {
    if (scrape) return scrape;
    // Discard the snapshot once this scrape has collected its metrics.
    setImmediate(() => {
      scrape = undefined;
    });
    scrape = readScrape();
    return scrape;
  };
  for (const { name, help, read, labelNames = [] } of GAUGES) {
    const gauge = new Gauge({
      name: prefix + name,
      help,
      registers,
      labelNames,
      collect() {
        this.reset();
        const samples = read(getScrape());
        // Remove the gauge's default sample. Otherwise a gauge without labels would report 0 when it has no
        // value.
        if (samples.length === 0 && labelNames.length === 0) this.remove();
        for (const { value, labels } of samples) this.labels(...labels).set(value);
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
        this.inc(getScrape().counters[counter] ?? 0);
      },
    });
  }
  for (const { name, help, labelName, read } of LABELLED_COUNTERS) {
    new Counter({
      name: prefix + name,
      help,
      labelNames: [labelName],
      registers,
      collect() {
        this.reset();
        for (const [value, count] of read(options)) this.labels(value).inc(count);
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
  options.meter.observer = (operation, outcome, seconds) =>
    durations.observe({ operation, outcome }, seconds);
  return registry;
}

function collect(services: Services, { latest }: DiskSpaceCache): Omit<Scrape, 'tables' | 'connectors'> {
  const { store, sync } = services.status.health();
  const isReady = store === undefined && sync === undefined;
  return { ...services.status.status(), isReady, knownPeers: services.cluster.getPeers(), diskSpace: latest };
}
