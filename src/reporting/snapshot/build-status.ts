import { RumeurError } from '../../model/base/errors.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { BucketStatus, PeerSync, Status } from '../../contract/schemas/status.ts';
import { nameReplication } from './display-names.ts';
import { listWriteErrors } from './list-write-errors.ts';
import type { StatusSnapshot } from './status-snapshot.ts';

/** @param bucket restricts the status to this bucket @throws RumeurError `BUCKET_UNKNOWN` */
export function buildStatus(snapshot: StatusSnapshot, bucket?: string): Status {
  const { replication, bucketChecks, dns, backup, limitWarnings, writeWaits } = snapshot;
  const { notReady } = snapshot.readiness;
  const checked = addToBuckets(replication.buckets, (stored) => bucketChecks[stored]);
  const named = nameReplication(snapshot.placement, { ...replication, buckets: checked });
  const writeErrors = listWriteErrors(snapshot);
  const full: Status = {
    ...snapshot.self,
    ...snapshot.resources,
    ...(dns && { dns }),
    ...(backup && { backup }),
    clock: snapshot.clock,
    ...named,
    buckets: addToBuckets(named.buckets, (name) => {
      const writeError = writeErrors.get(name);
      return writeError && { writeError };
    }),
    ...snapshot.placed,
    ...(limitWarnings.length > 0 && { limitWarnings }),
    ...(writeWaits && { writeWaits }),
    latency: snapshot.latency,
    counters: snapshot.counters,
  };
  const status = filterByBucket(full, bucket);
  if (!notReady) return status;
  // A peer that is not ready is not in sync, even if it has all the writes of its neighbours.
  const buckets = addToBuckets(status.buckets, () => ({ inSync: false }));
  return { ...status, buckets, notReady, inSync: false };
}

function addToBuckets(
  buckets: Status['buckets'],
  getFields: (name: string) => Partial<BucketStatus> | undefined,
): Status['buckets'] {
  const entries = Object.entries(buckets).map(
    ([name, bucket]) => [name, { ...bucket, ...getFields(name) }] as const,
  );
  return Object.fromEntries(entries);
}

/** Keeps the entries of the selected bucket. Returns `undefined` if there are none. */
type Filter = <T>(byBucket?: Readonly<Record<string, T>>) => Record<string, T> | undefined;

/**
 * Restricts a status to one bucket, if `bucket` is given. A name with several definitions selects all of
 * them.
 * @throws RumeurError `BUCKET_UNKNOWN`
 */
export function filterByBucket(full: Status, bucket: string | undefined): Status {
  if (bucket === undefined) return full;
  const isSelected = (name: string): boolean => name === bucket || toUserName(name) === bucket;
  const filter: Filter = (byBucket = {}) => {
    const entries = Object.entries(byBucket).filter(([name]) => isSelected(name));
    return entries.length > 0 ? Object.fromEntries(entries) : undefined;
  };
  const {
    deferredUntil: allDeferrals,
    bucketWarnings: allWarnings = [],
    placement: allPlaced,
    ...status
  } = full;
  const buckets = filter(status.buckets) ?? {};
  const placement = filter(allPlaced);
  const deferredUntil = filter(allDeferrals);
  if (Object.keys(buckets).length === 0 && !placement) {
    const hint = `the buckets are: ${Object.keys({ ...status.buckets, ...allPlaced }).join(', ')}`;
    throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket ${JSON.stringify(bucket)}`, { hint });
  }
  const bucketWarnings = allWarnings.filter((warning) => isSelected(warning.bucket));
  return {
    ...status,
    buckets,
    peers: status.peers.map((peer) => filterPeer(peer, filter)),
    inSync: Object.values(buckets).every(({ inSync }) => inSync),
    ...(placement && { placement }),
    ...(deferredUntil && { deferredUntil }),
    ...(bucketWarnings.length > 0 && { bucketWarnings }),
  };
}

function filterPeer({ refused: allRefusals, ...peer }: PeerSync, filter: Filter): PeerSync {
  const buckets = filter(peer.buckets) ?? {};
  const refused = filter(allRefusals);
  const lags = Object.values(buckets);
  return {
    ...peer,
    behind: lags.reduce((sum, { behind }) => sum + behind, 0),
    ahead: lags.reduce((sum, { ahead }) => sum + ahead, 0),
    buckets,
    ...(refused && { refused }),
  };
}
