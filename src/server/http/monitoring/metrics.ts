import { setTimeout as sleep } from 'node:timers/promises';
import type { FastifyInstance } from 'fastify';
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { TableUsage } from '../../../model/base/table-registry.js';
import type { Leadership } from '../../../model/consensus/leadership.js';
import { MEMORY_STATES } from '../../../model/memory-state.js';
import type { Dispatcher, Services } from '../../../services/dispatcher.js';
import type { PeerInfo, PeerSync, Status, Percentiles } from '../../../contract/schemas/status.js';

/** From a read in memory to a disk that takes its time, seconds. */
const DURATIONS = [0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5];
/** So long a scrape waits for the file system at most, milliseconds. */
const DISK_SPACE_TIMEOUT_MS = 100;

interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** The state that one scrape reports. */
interface Scrape extends Status {
  readonly isReady: boolean;
  readonly known: readonly PeerInfo[];
  /** Of the file system, as it last answered; absent without a disk. */
  readonly diskSpace: DiskSpace | undefined;
  readonly tables: readonly TableUsage[];
}

/** A value and its label values. */
type Sample = readonly [value: number, ...labels: string[]];

/** Read when somebody asks: what each is called, what it means, where it stands, and its label. */
export const GAUGES: readonly (readonly [
  name: string,
  help: string,
  read: (scrape: Scrape) => readonly Sample[],
  ...labelNames: string[],
])[] = [
  ['ready', 'Whether it may be sent requests, as /readyz says.', ({ isReady }) => [[Number(isReady)]]],
  ['in_sync', 'Whether all linked peers have the same writes.', ({ inSync }) => [[Number(inSync)]]],
  ['read_only', 'Whether nothing can be written at present.', ({ readOnly }) => [[Number(readOnly)]]],
  [
    'writable',
    '1 if a write to the bucket would succeed now, at this peer or at the leader that it names.',
    (scrape) => byBucket(scrape, ({ writeError }) => Number(!writeError)),
    'bucket',
  ],
  [
    'write_success_ratio',
    'Of the writes made here in the last 5 minutes, the share that did not fail for a reason of the peer.',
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
  ['keys', 'Live keys; of sets, members.', (scrape) => byBucket(scrape, ({ keys }) => keys), 'bucket'],
  [
    'tombstones',
    'Deletes that are still remembered.',
    (scrape) => byBucket(scrape, ({ tombstones }) => tombstones),
    'bucket',
  ],
  [
    'is_leader',
    'Whether it leads a bucket.',
    (scrape) => byConsensusBucket(scrape, ({ role }) => role === 'leader'),
    'bucket',
  ],
  [
    'has_leader',
    '1 if this peer is the leader of the bucket, or is in contact with it now.',
    (scrape) => byConsensusBucket(scrape, ({ leader }) => leader !== null),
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
    'replaced_members',
    'Former identities of peers that count towards write quorums until they are evicted.',
    ({ replacedMembers = [] }) => [[replacedMembers.length]],
  ],
  [
    'leader_term',
    'Rises with each election.',
    (scrape) => byConsensusBucket(scrape, ({ term }) => term),
    'bucket',
  ],
  [
    'proposals_pending',
    'Writes that wait for a majority of the voters.',
    (scrape) => byConsensusBucket(scrape, ({ uncommitted }) => uncommitted),
    'bucket',
  ],
  ['peers', 'Other peers, by state.', ({ known }) => countBy(STATES, known, ({ state }) => state), 'state'],
  [
    'links',
    'Links to other peers, by who has dialled: in or out.',
    ({ known }) => countBy(['in', 'out'], known, ({ direction }) => direction),
    'direction',
  ],
  [
    'peer_round_trip_seconds',
    'How long a ping to another peer and back takes.',
    ({ known }) => known.flatMap((peer) => (peer.rttMs === null ? [] : [[peer.rttMs / 1000, label(peer)]])),
    'peer',
  ],
  [
    'replication_lag_writes',
    'Writes that this peer has yet to receive from another peer (in), or that peer from this one (out).',
    ({ peers }) => peers.flatMap(sampleLag),
    'peer',
    'direction',
  ],
  ['disk_file_bytes', 'What the files with the data take.', ({ disk }) => (disk ? [[disk.fileBytes]] : [])],
  ['disk_live_bytes', 'What of that holds something.', ({ disk }) => (disk ? [[disk.liveBytes]] : [])],
  [
    'disk_available_bytes',
    'What is left on the file system with the data.',
    ({ diskSpace }) => (diskSpace ? [[diskSpace.freeBytes]] : []),
  ],
  [
    'disk_size_bytes',
    'How large that file system is.',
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

/** Of the counters since the start: what each is called here, and what it means. */
export const COUNTERS: Readonly<Record<string, readonly [name: string, help: string]>> = {
  writes: ['writes_total', 'Writes that were made here.'],
  conflicts: [
    'conflicts_total',
    'Writes of others that lost against what stood here: mostly made at the same time.',
  ],
  pushesReceived: ['pushes_received_total', 'Writes that came by the broadcast trees, duplicates included.'],
  pushesDuplicate: ['pushes_duplicate_total', 'Of these, those that were here already.'],
  pushesSent: ['pushes_sent_total', 'Writes that were passed on by the broadcast trees.'],
  deltaEntriesReceived: ['deltas_received_total', 'Writes that came by anti-entropy.'],
  deltaEntriesSent: ['deltas_sent_total', 'Writes that others got by anti-entropy.'],
  rounds: ['anti_entropy_rounds_total', 'Comparisons with a neighbour that were begun here.'],
  divergences: ['divergences_total', 'Comparisons that found the same writes and other data: should be 0.'],
  repaired: ['repaired_total', 'Entries that such repairs brought.'],
  bytesSent: ['sent_bytes_total', 'Bytes to other peers.'],
  bytesReceived: ['received_bytes_total', 'Bytes from other peers.'],
};

const STATES = ['connected', 'alive', 'connecting', 'suspect', 'down'];

const percentiles = (times: Percentiles | undefined): Sample[] =>
  [[times?.p50Ms, '0.5'] as const, [times?.p95Ms, '0.95'] as const, [times?.p99Ms, '0.99'] as const].flatMap(
    ([ms, quantile]) => (typeof ms === 'number' ? [[ms / 1000, quantile]] : []),
  );

const byBucket = ({ buckets }: Scrape, read: (bucket: Status['buckets'][string]) => number): Sample[] =>
  Object.entries(buckets).map(([bucket, status]) => [read(status), bucket]);

const byConsensusBucket = (
  { buckets }: Scrape,
  read: (leadership: Leadership) => number | boolean,
): Sample[] =>
  Object.entries(buckets).flatMap(([bucket, { leadership }]) =>
    leadership ? [[Number(read(leadership)), bucket]] : [],
  );

/** Of one that is alive without a link only an old announcement is known; and there may be thousands. */
const sampleLag = (peer: PeerSync): Sample[] =>
  peer.state === 'alive'
    ? []
    : [
        [peer.behind, label(peer), 'in'],
        [peer.ahead, label(peer), 'out'],
      ];

/** Several peers may have one name, and Prometheus knows them by their address. */
const label = ({ url, name, id }: PeerInfo | PeerSync): string =>
  url?.replace(/^https?:\/\//, '') ?? name ?? id ?? '';

const countBy = <T>(
  groups: readonly string[],
  all: readonly T[],
  groupOf: (one: T) => string | null,
): Sample[] => groups.map((group) => [all.filter((one) => groupOf(one) === group).length, group]);

/** `/metrics`, for Prometheus. What has to be measured for it alone is measured from the first scrape on. */
export function addMetrics(app: FastifyInstance, service: Services, options: MetricsOptions): void {
  let registry: Registry | undefined;
  const diskSpace = new DiskSpaceCache(options.diskSpace);
  app.get('/metrics', async (_request, reply) => {
    await diskSpace.refresh();
    registry ??= openRegistry(service, options, diskSpace);
    const texts = await Promise.all([registry, processRegistry()].map((one) => one.metrics()));
    return reply.header('content-type', registry.contentType).send(texts.join('\n'));
  });
}

export interface MetricsOptions {
  readonly meter: Dispatcher['meter'];
  /** Asks the file system with the data how much is left on it. */
  readonly diskSpace: () => Promise<DiskSpace | undefined>;
  /** Returns the usage of every registered table. */
  readonly readTables: () => readonly TableUsage[];
}

/** A disk that does not answer holds up no scrape, and is not asked again meanwhile. */
class DiskSpaceCache {
  readonly #read: MetricsOptions['diskSpace'];
  #pending: Promise<void> | undefined;
  found: DiskSpace | undefined;

  constructor(ask: MetricsOptions['diskSpace']) {
    this.#read = ask;
  }

  async refresh(): Promise<void> {
    this.#pending ??= this.#read().then((found) => {
      this.found = found;
      this.#pending = undefined;
    });
    await Promise.race([this.#pending, sleep(DISK_SPACE_TIMEOUT_MS, undefined, { ref: false })]);
  }
}

const prefix = 'rumeur_';
let ofProcess: Registry | undefined;

/** Of the process, whose watchers never end: one for all peers in it. */
function processRegistry(): Registry {
  if (ofProcess) return ofProcess;
  collectDefaultMetrics({ register: (ofProcess = new Registry()), prefix });
  // Prometheus reserves the suffix `_total` for counters. These gauges only sum up the gauges by type.
  for (const kind of ['handles', 'requests', 'resources'])
    ofProcess.removeSingleMetric(`${prefix}nodejs_active_${kind}_total`);
  return ofProcess;
}

function openRegistry(
  service: Services,
  { meter, readTables }: MetricsOptions,
  diskSpace: DiskSpaceCache,
): Registry {
  const registry = new Registry();
  const registers = [registry];
  // One look serves all that is read in a scrape.
  let scrape: Scrape | undefined;
  const refresh = (): Scrape => {
    if (!scrape) setImmediate(() => (scrape = undefined));
    return (scrape ??= { ...collect(service, diskSpace), tables: readTables() });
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
        // Without a label it would stand at 0, as if that were so.
        if (samples.length === 0 && labelNames.length === 0) this.remove();
        for (const [value, ...labels] of samples) this.labels(...labels).set(value);
      },
    });
    // Prometheus allows `quantile` only in summaries, and prom-client's Summary takes no computed quantiles.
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
    help: 'How long operations took that were asked for over Socket.IO or HTTP, by outcome: ok, or the code of the error.',
    labelNames: ['operation', 'outcome'],
    buckets: DURATIONS,
    registers,
  });
  meter.observer = (operation, outcome, seconds) => durations.observe({ operation, outcome }, seconds);
  return registry;
}

function collect(service: Services, { found }: DiskSpaceCache): Omit<Scrape, 'tables'> {
  const { store, sync } = service.status.health();
  const isReady = store === undefined && sync === undefined;
  return { ...service.status.status(), isReady, known: service.cluster.getPeers(), diskSpace: found };
}
