/** The Prometheus metrics of a peer. Each is a pure function of one scrape. */
import { bucketWarning } from '../../contract/schemas/buckets.ts';
import { type ConnectorStatus, connectorStatus } from '../../contract/schemas/connectors.ts';
import type { PeerInfo, PeerSync, Status, Percentiles } from '../../contract/schemas/status.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import { MEMORY_STATES } from '../../model/memory-state.ts';
import { listWriteErrors } from './list-write-errors.ts';
import type { StatusSnapshot } from './status-snapshot.ts';

/** A snapshot with its status, and the two measurements that a scrape must wait for. */
export interface Scrape extends Status {
  readonly snapshot: StatusSnapshot;
  readonly connectors: readonly ConnectorStatus[];
  /** The most recently measured disk space. It is absent if the peer does not store data on disk. */
  readonly diskSpace: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
}

interface Sample {
  readonly value: number;
  /** The label values, in the order of the metric's `labelNames`. */
  readonly labels: readonly string[];
}

interface MetricDefinition {
  readonly name: string;
  readonly help: string;
  /** Default: `gauge`. Prometheus allows the label `quantile` only in a summary. */
  readonly type?: 'counter' | 'summary';
  readonly labelNames?: readonly string[];
  readonly read: (scrape: Scrape) => readonly Sample[];
}

export const GAUGES: readonly MetricDefinition[] = [
  {
    name: 'ready',
    help: '1 if the peer is ready for requests, as /readyz reports.',
    read: ({ notReady }) => single(notReady === undefined),
  },
  {
    name: 'in_sync',
    help: '1 if the peer is ready, reaches every member, and has the same writes as its neighbours.',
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
    type: 'summary',
    labelNames: ['quantile'],
    read: ({ latency }) => percentiles(latency.writes),
  },
  {
    name: 'replication_delay_seconds',
    help: 'Replication latency from other peers to this peer over the last 4 to 5 minutes.',
    type: 'summary',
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
    help: 'Deletes and expired values that await garbage collection.',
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
    help: 'Recently refused peers of an unrelated cluster, or of another generation after a rebuild.',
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
    read: ({ snapshot }) => countBy(STATES, snapshot.peers, ({ state }) => state),
  },
  {
    name: 'links',
    help: 'Links to other peers, by direction: in (accepted) or out (dialled).',
    labelNames: ['direction'],
    read: ({ snapshot }) => countBy(['in', 'out'], snapshot.peers, ({ direction }) => direction),
  },
  {
    name: 'peer_round_trip_seconds',
    help: 'Round-trip time of a ping to another peer.',
    labelNames: ['peer'],
    read: ({ snapshot: { peers } }) =>
      peers.flatMap((peer) => sampleDuration(peer.rttMs, toPeerLabel(peer, peers))),
  },
  {
    name: 'replication_lag_writes',
    help: 'Writes that this peer has yet to receive from another peer (in), or has yet to deliver to it (out).',
    labelNames: ['peer', 'direction'],
    read: ({ peers }) => peers.flatMap((peer) => sampleLag(peer, peers)),
  },
  {
    name: 'member_complete_timestamp_seconds',
    help: 'The time up to which this peer has all writes of another member. Absent while it is unknown.',
    labelNames: ['peer'],
    read: ({ peers }) =>
      peers.flatMap((peer) => sampleDuration(peer.completeUpTo ?? null, toPeerLabel(peer, peers))),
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
    read: ({ snapshot: { tables } }) => tables.map(({ name, size }) => sample(size, name)),
  },
  {
    name: 'table_limit',
    help: 'Maximum size of an in-memory table, in the unit of rumeur_table_size.',
    labelNames: ['table'],
    read: ({ snapshot: { tables } }) => tables.map(({ name, limit }) => sample(limit, name)),
  },
  {
    name: 'table_usage_ratio',
    help: 'Used part of a table whose kind is capacity or queue. At 1, the table refuses its largest caller.',
    labelNames: ['table', 'kind'],
    read: ({ snapshot: { tables } }) =>
      tables.filter(({ kind }) => kind !== 'cache').map(({ name, kind, usage }) => sample(usage, name, kind)),
  },
];

/** The metric name and help text of each status counter. The counters start at 0 when the peer starts. */
const STATUS_COUNTERS: Readonly<Record<string, readonly [name: string, help: string]>> = {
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

export const COUNTERS: readonly MetricDefinition[] = [
  ...Object.entries(STATUS_COUNTERS).map(([counter, [name, help]]): MetricDefinition => ({
    name,
    help,
    type: 'counter',
    read: ({ counters }) => single(counters[counter] ?? 0),
  })),
  {
    name: 'refusals_total',
    help: 'Connections and requests that a secure peer refused for their credentials, grants or quota.',
    type: 'counter',
    labelNames: ['code'],
    read: ({ snapshot }) => byLabel(snapshot.activity.refusals),
  },
  {
    name: 'messages_received_total',
    help: 'Messages received from other peers.',
    type: 'counter',
    labelNames: ['type'],
    read: ({ snapshot }) => byLabel(snapshot.activity.messages),
  },
  {
    name: 'timer_wakeups_total',
    help: 'Wake-ups of the replication protocol, by the component whose timer was due first.',
    type: 'counter',
    labelNames: ['component'],
    read: ({ snapshot }) => byLabel(snapshot.activity.wakeUps),
  },
];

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

const byLabel = (counts: ReadonlyMap<string, number>): Sample[] =>
  Array.from(counts, ([label, count]) => sample(count, label));

const byBucket = ({ buckets }: Scrape, read: (bucket: Status['buckets'][string]) => number): Sample[] =>
  Object.entries(buckets).map(([bucket, status]) => sample(read(status), bucket));

const byConnector = ({ connectors }: Scrape, read: (status: ConnectorStatus) => number | null): Sample[] =>
  connectors.flatMap((status) => {
    const value = read(status);
    return value === null ? [] : [sample(value, status.name)];
  });

/** Covers the buckets for which this peer forwards writes too. */
function sampleWritable({ snapshot, buckets, placement = {} }: Scrape): Sample[] {
  const errors = listWriteErrors(snapshot);
  const names = Object.keys({ ...buckets, ...placement });
  const accessible = names.filter((name) => placement[name]?.access !== 'none');
  return accessible.map((name) => sample(!errors.has(name), name));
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
 * Returns the metric label for a peer. The address is preferred, because names are not unique and Prometheus
 * identifies targets by address. Peers that would have the same label get their ids.
 */
function toPeerLabel({ url, name, id }: PeerInfo | PeerSync, all: readonly (PeerInfo | PeerSync)[]): string {
  const isAmbiguous = all.some((other) => other.id !== id && (other.url ?? other.name) === (url ?? name));
  if (isAmbiguous && id !== null) return id;
  const address = url?.replace(/^https?:\/\//, '');
  return address ?? name ?? id ?? '';
}
