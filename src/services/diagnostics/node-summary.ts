import process from 'node:process';
import type { BucketName } from '../../model/base/ids.js';
import { parseStoredName } from '../../model/placement/stored-names.js';
import { dotToText } from '../../model/vector/dot.js';
import { splitSetMemberKey } from '../../model/policies/set.js';
import { hasUncoveredDeletes } from '../../replica/core/bucket-state.js';
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../protocol/limits.js';
import type { TracedWrite } from '../../protocol/messages.js';
import type { ClientTable } from './client-table.js';
import type { ProvenanceLog } from './provenance-log.js';
import type { LocalMetrics } from './metrics-recorder.js';
import { MAX_LISTED_PEERS } from '../../contract/limits.js';
import type {
  Checkup,
  NodeSummary,
  PeerSummary,
  BucketSummary,
  RecentWrite,
  WriteArrival,
} from '../../contract/schemas/diagnostics.js';
import type { NotReady } from '../../contract/schemas/status.js';
import type { Engine } from '../../runtime/engine.js';
import type { PlacementReport } from '../status/placement-report.js';
import type { ExpectedPeer } from './lag-table.js';
import type { CallCounters, OwnStatus } from '../status/status-service.js';
import { summarizeVectors } from './summarize-vectors.js';

/** The maximum number of recent local writes in a peer's summary. */
const MAX_RECENT_WRITES = 4;

/** The current state of this peer. */
export interface LocalState {
  readonly engine: Engine;
  readonly ownStatus: OwnStatus;
  readonly callCounters: CallCounters;
  /** Milliseconds since 1970. */
  readonly clock: number;
  readonly provenance: ProvenanceLog;
  readonly clients: ClientTable;
  findNotReady(): NotReady | undefined;
  describeLimits(): Pick<PeerSummary, 'limitWarnings'>;
  describeSpeed(): Pick<PeerSummary, 'eventLoop' | 'isLagging' | 'flushMs' | 'throttled' | 'lateHolders'>;
  describePlacement(): PlacementReport;
  /** By stored name. */
  buckets(): Record<string, Omit<BucketSummary, 'hash'>>;
}

export interface SummaryRequest {
  readonly traced?: readonly TracedWrite[];
  readonly maxClients?: number;
}

/** Builds the summary from state that the peer keeps anyway, so it adds no cost to writes. */
export function buildNodeSummary(
  local: LocalState,
  { traced = [], maxClients }: SummaryRequest,
  checkup?: Checkup,
): NodeSummary {
  const { engine, ownStatus, clock } = local;
  const { inspector } = engine;
  const { trustHash } = inspector;
  const buckets = engine.buckets();
  const { bucketWarnings } = local.describePlacement();
  const notReady = local.findNotReady();
  const moving = buckets.filter(({ copy }) => copy !== 'serving');
  const copies = Object.fromEntries(moving.map(({ name, copy }) => [name, copy]));
  return {
    id: ownStatus.id,
    cluster: ownStatus.cluster,
    name: ownStatus.name,
    url: ownStatus.url,
    clock,
    status: {
      ...summarizeOwnStatus(ownStatus),
      ...inspector.labels(),
      ...(notReady && { notReady: notReady.reason }),
      ...(inspector.memoryState !== 'ok' && { memory: inspector.memoryState }),
      buckets: summarizeBuckets(local),
      ...(bucketWarnings && { bucketWarnings }),
      ...local.describeLimits(),
      ...local.describeSpeed(),
      ...inspector.replacedMembers(),
      links: inspector.responsiveLinks(),
      writes: listRecentWrites(local),
      ...(checkup && { checkup }),
    },
    unreachable: listUnreachable(local),
    writerId: inspector.writerId,
    ...summarizeVectors(buckets, traced),
    ...(moving.length > 0 && { copies }),
    ...(trustHash !== undefined && { trustHash }),
    arrivals: traced.map((write) => describeArrival(local, write)),
    ...(maxClients !== undefined && { callers: local.clients.list(maxClients) }),
  };
}

function summarizeOwnStatus(status: OwnStatus): Omit<PeerSummary, 'buckets' | 'links' | 'writes'> {
  const { version, uptimeMs, failure, backup } = status;
  return {
    version,
    protocol: { min: PROTOCOL_MIN, max: PROTOCOL_MAX },
    uptimeMs,
    ...(failure && { failure: { code: failure.code, message: failure.message } }),
    ...(backup && { backup }),
  };
}

function summarizeBuckets(local: LocalState): PeerSummary['buckets'] {
  const infos = local.buckets();
  const summaries = new Map<string, BucketSummary>();
  for (const state of local.engine.buckets()) {
    const hash = hasUncoveredDeletes(state) ? null : state.stateHash.toText();
    const size = measureShard(local.engine, state.name);
    summaries.set(state.name, { ...infos[state.name], ...size, hash } as BucketSummary);
  }
  return Object.fromEntries(summaries);
}

function describeArrival(local: LocalState, write: TracedWrite): WriteArrival | null {
  const arrival = local.provenance.findArrival(write.bucket, write);
  if (!arrival) return null;
  if (arrival.from) return arrival;
  // Only the peer that made the write reports its key.
  return { at: arrival.at, key: findKey(local, write) };
}

function measureShard({ state }: Engine, bucket: BucketName): Pick<BucketSummary, 'bytes'> {
  if (state.error || parseStoredName(bucket).shard === undefined) return {};
  return { bytes: state.view.estimateBytes?.(bucket) ?? 0 };
}

function listUnreachable({ engine }: LocalState): NodeSummary['unreachable'] {
  const silent = engine.inspector.silentPeers();
  const identified = silent.flatMap((peer) => {
    const { id, name, url } = peer;
    return id === null ? [] : { id, name, url, silentMs: engine.inspector.measureSilenceMs(peer) };
  });
  return identified.slice(0, MAX_LISTED_PEERS);
}

const listRecentWrites = (local: LocalState): RecentWrite[] =>
  local.provenance.listRecentWrites(MAX_RECENT_WRITES).flatMap((write) => {
    const key = findKey(local, write);
    return key === undefined ? [] : { bucket: write.bucket, version: dotToText(write), key, at: write.at };
  });

/**
 * Returns the key that a write changed. If the write changed a member of a set, returns the key of that set.
 */
function findKey({ engine }: LocalState, { bucket, writerId, seq }: TracedWrite): string | undefined {
  const { view, error } = engine.state;
  if (error) return undefined;
  const [entry] = view.dots(bucket, writerId, seq, seq, 'rising');
  if (!entry) return undefined;
  const state = engine.buckets().find(({ name }) => name === bucket);
  return state?.policy.storesSetMembers ? splitSetMemberKey(entry.key).key : entry.key;
}

/**
 * Reads the metrics that are available without querying other peers. A neighbour is reported as behind only
 * while it is catching up, applying backpressure or unresponsive. In all other cases, the writes that it
 * lacks are assumed to be in transit.
 */
export function readLocalMetrics(local: LocalState): LocalMetrics {
  const { engine, clock, ownStatus } = local;
  const { inspector } = engine;
  const { pushesReceived, pushesDuplicate } = inspector.counters;
  return {
    at: clock,
    counters: { pushesReceived, pushesDuplicate, ...local.callCounters },
    links: inspector.linkCount,
    behind: inspector.lagByName(),
    unreachable: listUnreachable(local).flatMap((peer) => peer.name ?? peer.url ?? []),
    flushMs: inspector.flushMs ?? null,
    memoryBytes: readResidentBytes(),
    diskBytes: ownStatus.disk?.fileBytes ?? null,
  };
}

/**
 * Returns the resident set size, or 0 if it cannot be read because the process is out of file descriptors.
 */
function readResidentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return 0;
  }
}

/**
 * Lists the peers that should answer a status query: all members, and all other peers with a known address.
 */
export function listExpectedPeers({ engine: { inspector } }: LocalState): ExpectedPeer[] {
  return inspector.knownPeers().map((peer) => {
    const { id, name, url } = peer;
    return { id: id ?? url ?? '', name, url, silentMs: inspector.measureSilenceMs(peer) };
  });
}
