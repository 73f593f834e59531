/**
 * Converts reports about stored buckets into reports under the users' bucket names. The shards of a bucket
 * are summed. While a name has several definitions, each appears as `<name>@<id>`.
 */
import { MAX_GC_BLOCKERS } from '../../contract/limits.ts';
import type { BucketSummary, ClusterStatus, LinkSummary } from '../../contract/schemas/diagnostics.ts';
import type {
  BucketLag,
  BucketStatus,
  PeerSync,
  ReplicationStatus,
  Status,
} from '../../contract/schemas/status.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import { parseStoredName, toQualifiedName } from '../../model/placement/stored-names.ts';

/** Returns the name under which reports show a stored bucket. */
export function toDisplayName(placement: PlacementView, stored: string): string {
  const ref = parseStoredName(stored as BucketName);
  const isAmbiguous = placement.findBuckets(ref.name).some(({ id }) => id !== ref.id);
  return isAmbiguous ? toQualifiedName(ref) : ref.name;
}

function groupByName<T>(
  placement: PlacementView,
  byStoredName: Readonly<Record<string, T>>,
  merge: (a: T, b: T) => T,
): Record<string, T> {
  const groups = new Map<string, T>();
  for (const [stored, value] of Object.entries(byStoredName)) {
    const name = toDisplayName(placement, stored);
    const earlier = groups.get(name);
    groups.set(name, earlier === undefined ? value : merge(earlier, value));
  }
  return Object.fromEntries(groups);
}

export function nameReplication(placement: PlacementView, status: ReplicationStatus): ReplicationStatus {
  const { buckets, peers, deferredUntil } = status;
  const namePeer = (peer: PeerSync): PeerSync => ({
    ...nameRefusals(placement, peer),
    ...describeZone(placement, peer.id),
    buckets: groupByName(placement, peer.buckets, mergeLags),
  });
  return {
    ...status,
    buckets: groupByName(placement, buckets, mergeStatuses),
    peers: peers.map(namePeer),
    ...(deferredUntil && { deferredUntil: groupByName(placement, deferredUntil, Math.max) }),
  };
}

/** @param placed the summaries to include, to which this function adds the sizes */
export function nameClusterStatus(
  placement: PlacementView,
  status: ClusterStatus,
  placed: Status['placement'],
): ClusterStatus {
  const peers = status.peers.map((peer) => ({
    ...peer,
    ...describeZone(placement, peer.id),
    lag: groupByName(placement, peer.lag, (a, b) => a + b),
    status: peer.status && {
      ...peer.status,
      buckets: groupByName(placement, addCopyHashes(peer.status.buckets), mergeSummaries),
      links: peer.status.links.map((link) => nameRefusals(placement, link)),
      writes: peer.status.writes.map((write) => nameWrite(placement, write)),
    },
  }));
  const named = { ...status, peers, writes: status.writes.map((write) => nameWrite(placement, write)) };
  if (!placed) return named;
  const copiesByName = new Map(
    Object.entries(groupByName(placement, findLargestCopies(status), (a, b) => [...a, ...b])),
  );
  const rows = Object.entries(placed).map(([name, summary]) => {
    const copies = copiesByName.get(name) ?? [];
    const keys = copies.reduce((sum, copy) => sum + copy.keys, 0);
    const shardSizes = copies.flatMap(({ shard, ...size }) =>
      shard === undefined ? [] : { shard, ...size },
    );
    shardSizes.sort((a, b) => a.shard - b.shard);
    return [name, { ...summary, keys, ...(shardSizes.length > 0 && { shardSizes }) }] as const;
  });
  return { ...named, placement: Object.fromEntries(rows) };
}

function describeZone(placement: PlacementView, peer: string): { zone?: string } {
  const { zone } = placement.getLabels(peer as PeerId);
  return zone === undefined ? {} : { zone };
}

interface CopySize {
  /** Absent for an unsharded bucket. */
  readonly shard: number | undefined;
  readonly keys: number;
  readonly bytes: number;
}

/** Returns the size of the largest copy of each stored bucket, as a list that can be merged. */
function findLargestCopies({ peers }: ClusterStatus): Record<string, CopySize[]> {
  const sizes = new Map<string, CopySize[]>();
  for (const { status } of peers) {
    for (const [stored, { keys, bytes = 0 }] of Object.entries(status?.buckets ?? {})) {
      const { shard } = parseStoredName(stored as BucketName);
      const largest = sizes.get(stored)?.[0];
      if (!largest || keys > largest.keys) sizes.set(stored, [{ shard, keys, bytes }]);
    }
  }
  return Object.fromEntries(sizes);
}

/** Replaces a stored name with the user's name and the shard. */
export function nameWrite<T extends { readonly bucket: string }>(placement: PlacementView, write: T): T {
  const { shard } = parseStoredName(write.bucket as BucketName);
  return { ...write, bucket: toDisplayName(placement, write.bucket), ...(shard !== undefined && { shard }) };
}

/** If several shards of a bucket are refused, the first one supplies the reason. */
function nameRefusals<T extends PeerSync | LinkSummary>(placement: PlacementView, row: T): T {
  if (!row.refused) return row;
  const refused = groupByName(placement, row.refused, (first) => first);
  return { ...row, refused };
}

/** Peers may hold different shards or definitions under one name, so a comparison needs each copy's hash. */
function addCopyHashes(buckets: Readonly<Record<string, BucketSummary>>): Record<string, BucketSummary> {
  const summaries = { ...buckets };
  for (const [stored, summary] of Object.entries(buckets)) {
    const isQualifiedName = stored.includes('@');
    if (isQualifiedName) summaries[stored] = { ...summary, copyHashes: { [stored]: summary.hash } };
  }
  return summaries;
}

function mergeCounts(a: BucketSummary, b: BucketSummary): Omit<BucketSummary, 'hash'> {
  const conflicts = (a.conflicts ?? 0) + (b.conflicts ?? 0);
  const writeError = a.writeError ?? b.writeError;
  const deciders = [...new Set([...(a.deciders ?? []), ...(b.deciders ?? [])])].sort();
  return {
    policy: a.policy,
    keys: a.keys + b.keys,
    ...(conflicts > 0 && { conflicts }),
    ...(deciders.length > 0 && { deciders }),
    ...(writeError && { writeError }),
  };
}

const mergeSummaries = (a: BucketSummary, b: BucketSummary): BucketSummary => ({
  ...mergeCounts(a, b),
  bytes: (a.bytes ?? 0) + (b.bytes ?? 0),
  hash: null,
  copyHashes: { ...a.copyHashes, ...b.copyHashes },
});

/** Each shard numbers its writes separately, so the result has no version vector. */
function mergeStatuses(a: BucketStatus, b: BucketStatus): BucketStatus {
  const blockers = new Map([...a.gcBlockedBy, ...b.gcBlockedBy].map((blocker) => [blocker.peer, blocker]));
  return {
    ...mergeCounts(a, b),
    tombstones: a.tombstones + b.tombstones,
    gcBlockedBy: [...blockers.values()].sort((x, y) => x.since - y.since).slice(0, MAX_GC_BLOCKERS),
    hash: combineHashes(a.hash, b.hash),
    vector: {},
    inSync: a.inSync && b.inSync,
  };
}

const mergeLags = (a: BucketLag, b: BucketLag): BucketLag => ({
  behind: a.behind + b.behind,
  ahead: a.ahead + b.ahead,
  since: findEarlier(a.since, b.since),
});

function findEarlier(a: number | null, b: number | null): number | null {
  if (a === null) return b;
  if (b === null) return a;
  return Math.min(a, b);
}

/** Returns the XOR of two hexadecimal hashes, so that the order of the shards does not matter. */
function combineHashes(a: string, b: string): string {
  const combined = BigInt(`0x${a}`) ^ BigInt(`0x${b}`);
  return combined.toString(16).padStart(a.length, '0');
}
