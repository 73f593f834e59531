import process from 'node:process';
import type { BucketName } from '../../model/base/ids.js';
import { parseStoredName } from '../../model/placement/stored-names.js';
import { dotToText } from '../../model/vector/dot.js';
import { splitMemberKey } from '../../model/policies/set.js';
import { hasUncoveredDeletes } from '../../replica/core/bucket-state.js';
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../protocol/limits.js';
import type { TracedWrite } from '../../protocol/messages.js';
import type { ProvenanceLog } from './provenance-log.js';
import type { LocalMetrics } from './metrics-recorder.js';
import { MAX_LISTED_PEERS } from '../../contract/limits.js';
import type {
  Checkup,
  NodeSummary,
  PeerSummary,
  BucketSummary,
  RecentWrite,
} from '../../contract/schemas/diagnostics.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { PlacementReport } from '../status/placement-report.js';
import type { ExpectedPeer } from './lag-table.js';

/** The maximum number of recent local writes in a peer's summary. */
const MAX_RECENT_WRITES = 4;

/** The current state of this peer. */
export interface LocalState
  extends Pick<NodeSummary, 'name' | 'url' | 'cluster' | 'clock'>, Pick<PeerSummary, 'version' | 'uptimeMs'> {
  readonly engine: Engine;
  readonly provenance: ProvenanceLog;
  readonly failure: PeerSummary['failure'];
  readonly backup: PeerSummary['backup'];
  readonly diskBytes: number | null;
  describePlacement(): PlacementReport;
  /** By stored name. */
  buckets(): Record<string, Omit<BucketSummary, 'hash'>>;
}

export interface SummaryRequest {
  readonly traced?: readonly TracedWrite[];
  /** Omits keys, and the hashes from which a small bucket could be guessed. */
  readonly isRedacted?: boolean;
}

/** Builds the summary from state that the peer keeps anyway, so it adds no cost to writes. */
export function buildNodeSummary(
  local: LocalState,
  { traced = [], isRedacted = false }: SummaryRequest,
  checkup?: Checkup,
): NodeSummary {
  const { engine, name, url, cluster, clock, version, uptimeMs, failure, provenance } = local;
  const { inspector } = engine;
  const infos = local.buckets();
  const all = engine.buckets();
  const { bucketWarnings } = local.describePlacement();
  const buckets = all.map((state) => {
    const bucket = state.name;
    const hash = isRedacted || hasUncoveredDeletes(state) ? null : state.stateHash.toText();
    return [bucket, { ...infos[bucket], ...measureShard(engine, bucket), hash } as BucketSummary] as const;
  });
  const { trustHash } = inspector;
  const moving = all.filter(({ copy }) => copy !== 'serving');
  return {
    id: engine.peerId,
    cluster,
    name,
    url,
    clock,
    status: {
      version,
      protocol: { min: PROTOCOL_MIN, max: PROTOCOL_MAX },
      uptimeMs,
      ...inspector.labels(),
      ...(failure && { failure: { code: failure.code, message: failure.message } }),
      ...(inspector.memoryState !== 'ok' && { memory: inspector.memoryState }),
      ...(local.backup && { backup: local.backup }),
      buckets: Object.fromEntries(buckets),
      ...(bucketWarnings && { bucketWarnings }),
      ...inspector.replacedMembers(),
      links: inspector.responsiveLinks(),
      writes: isRedacted ? [] : listRecentWrites(local),
      ...(checkup && { checkup }),
    },
    unreachable: listUnreachable(local),
    writerId: inspector.writerId,
    vectors: Object.fromEntries(all.map((bucket) => [bucket.name, [...bucket.vector.entries()]])),
    ...(moving.length > 0 && { copies: Object.fromEntries(moving.map((one) => [one.name, one.copy])) }),
    ...(trustHash !== undefined && { trustHash }),
    arrivals: traced.map((write) => {
      const arrival = provenance.findArrival(write.bucket, write);
      if (!arrival || arrival.from) return arrival ?? null;
      return { at: arrival.at, key: isRedacted ? undefined : findKey(local, write) };
    }),
  };
}

function measureShard({ state }: Engine, bucket: BucketName): Pick<BucketSummary, 'bytes'> {
  if (state.error || parseStoredName(bucket).shard === undefined) return {};
  return { bytes: state.view.estimateBytes?.(bucket) ?? 0 };
}

export const listUnreachable = ({ engine }: LocalState): NodeSummary['unreachable'] =>
  engine.inspector
    .peers()
    .flatMap(({ id, name, url, state }) =>
      id !== null && (state === 'down' || state === 'suspect') ? { id, name, url } : [],
    )
    .slice(0, MAX_LISTED_PEERS);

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
  const [entry] = error ? [] : view.dots(bucket, writerId, seq, seq, 'rising');
  return entry && engine.buckets().find(({ name }) => name === bucket)?.policy.storesMembers
    ? splitMemberKey(entry.key).key
    : entry?.key;
}

/**
 * Reads the metrics that are available without querying other peers. A neighbour is reported as behind only
 * while it is catching up, applying backpressure or unresponsive. In all other cases, the writes that it
 * lacks are assumed to be in transit.
 */
export function readLocalMetrics(local: LocalState): LocalMetrics {
  const { engine, clock, diskBytes } = local;
  const { inspector } = engine;
  return {
    at: clock,
    received: inspector.counters.pushesReceived,
    duplicates: inspector.counters.pushesDuplicate,
    links: inspector.linkCount,
    behind: inspector.lagByName(),
    unreachable: listUnreachable(local).flatMap((peer) => peer.name ?? peer.url ?? []),
    memoryBytes: readResidentBytes(),
    diskBytes,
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
export function listExpectedPeers({ engine, clock }: LocalState): ExpectedPeer[] {
  return engine.inspector.knownPeers().map(({ id, name, url, state, direction, disconnectedAt }) => {
    const isGone = id !== null && direction === null && state !== 'alive';
    const goneAt = (isGone ? disconnectedAt : undefined) ?? clock;
    return { id: id ?? url ?? '', name, url, disconnectedMs: Math.max(0, clock - goneAt) };
  });
}
