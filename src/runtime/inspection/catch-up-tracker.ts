import type { PeerInfo } from '../../contract/schemas/status.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { within } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { type Link, mayBeNew } from '../../protocol/link-state.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Replica } from '../../replica/replica.ts';
import { findMissingDots } from '../../replica/sync/remote-vectors.ts';
import { listUserBuckets } from './bucket-status.ts';
import { listPeers } from './peer-list.ts';

/**
 * How far a starting peer has caught up. A permanent peer counts its temporary neighbours only if all other
 * permanent peers are new.
 */
export interface CatchUpProgress {
  /** The name of a responsive neighbour whose writes this peer is still fetching. */
  readonly source: string | undefined;
  /** Whether a first dial or ping is unfinished, or an unresponsive neighbour may have further writes. */
  readonly isWaiting: boolean;
  /** Whether a first dial or ping is unfinished. */
  readonly isLinking: boolean;
  /** The peers that it waits for: the address of each one without a link, and the name of each other one. */
  readonly waitingFor: readonly string[];
  /** Whether a seed, a stored address or a member record leads to another peer. */
  readonly expectsOthers: boolean;
  /** Whether this peer has fetched the writes of at least one neighbour. */
  readonly hasSyncedLink: boolean;
  /** Whether one of those neighbours is not new, or the whole cluster is. */
  readonly hasClusterData: boolean;
  /** Whether it has neighbours, but only temporary ones that do not count. */
  readonly hasOnlyTemporaryLinks: boolean;
  /** Whether the replica reports to its neighbours that this peer is new. */
  readonly reportsNew: boolean;
  /** Whether this peer has no writes and knows no other member. */
  readonly isEmpty: boolean;
}

interface LinkTargets {
  readonly caughtUpAt: number | undefined;
  readonly byBucket: Map<BucketName, VersionVector>;
}

/** If all peers are connected, any of them may be the one that is late or new. */
function listAwaited(peers: readonly PeerInfo[]): string[] {
  const absent = peers.filter(({ state }) => state !== 'connected');
  const awaited = absent.length > 0 ? absent : peers;
  return awaited.flatMap((peer) => getLabel(peer) ?? []).sort();
}

function getLabel({ direction, url, name }: PeerInfo): string | null {
  const isLinked = direction !== null;
  return isLinked ? name : (url ?? name);
}

/**
 * Compares this peer with the first version vector that it has observed on each link. Under continuous
 * writes, a peer may never cover the current vector of a neighbour, but it always reaches a fixed target.
 */
export class CatchUpTracker {
  readonly #targets = new WeakMap<Link, LinkTargets>();

  measure(replica: Replica, allLinks: readonly Link[]): CatchUpProgress {
    const { core, liveness } = replica;
    const { firstStart } = replica.overlay;
    const known = listPeers(core, allLinks, replica, 'direct');
    const isNewNeighbour = (id: string | null): boolean =>
      allLinks.some(({ hello, newHops }) => hello?.peer === id && newHops !== undefined);
    const areAllPermanentPeersNew =
      core.addresses.expectsOthers &&
      known.every(({ id, temporary }) => temporary === true || isNewNeighbour(id));
    const countsTemporary = core.options.temporary === true || areAllPermanentPeersNew;
    const others = known.filter(({ temporary }) => countsTemporary || !temporary);
    const links = allLinks.filter(({ hello }) => countsTemporary || !hello?.temporary);
    const buckets = [...core.buckets.values()];
    const ahead = links.filter((link) => {
      const targets = this.#getTargets(link, firstStart.getCaughtUpAt(link));
      // Visit every bucket, so that all targets are fixed at the first opportunity.
      const laggingBuckets = buckets.filter((bucket) => this.#isBehind(link, bucket, targets));
      return laggingBuckets.length > 0;
    });
    const synced = links.filter((link) => !ahead.includes(link));
    const source = ahead.find(({ hello }) => hello && !liveness.isSuspect(hello.peer));
    const unlinked = others.filter(({ direction }) => direction === null);
    const isDialling = unlinked.some(({ url }) => {
      if (url === null) return false;
      // Without a link and without a failure, the first dial has not ended yet.
      return core.addresses.get(url)?.failures === 0;
    });
    // A partial view never dials most of its addresses, so one link is enough.
    const awaitsDial = isDialling && (!core.isPartialView || links.length === 0);
    // Only a pong shows that the neighbour has accepted the link, and sends its topic messages on it.
    const awaitsPong = links.some(({ rttMs }) => rttMs === null);
    const expectsOthers = others.length > 0 || core.addresses.awaitsDns;
    return {
      source: source?.hello?.name,
      isWaiting: ahead.length > 0 || awaitsDial || awaitsPong,
      isLinking: awaitsDial || awaitsPong,
      waitingFor: listAwaited(others),
      expectsOthers,
      hasSyncedLink: synced.length > 0,
      hasClusterData: synced.some((link) => !mayBeNew(link) || firstStart.isClusterNew),
      hasOnlyTemporaryLinks: links.length === 0 && allLinks.length > 0,
      reportsNew: firstStart.newHops !== undefined,
      isEmpty: !core.members.hasOthers && listUserBuckets(core).every(({ vector }) => vector.size === 0),
    };
  }

  /** A neighbour gets new targets after its first catch-up, because the earlier ones lack what it has fetched. */
  #getTargets(link: Link, caughtUpAt: number | undefined): Map<BucketName, VersionVector> {
    if (this.#targets.get(link)?.caughtUpAt !== caughtUpAt) this.#targets.delete(link);
    return this.#targets.getOrInsertComputed(link, () => ({ caughtUpAt, byBucket: new Map() })).byBucket;
  }

  #isBehind(link: Link, bucket: BucketState, targets: LinkTargets['byBucket']): boolean {
    if (!link.shared.has(bucket.name)) return false;
    if (!link.completeVectors.has(bucket.name)) return true;
    // The target is the set of writes that were missing at the first measurement.
    const target = targets.getOrInsertComputed(bucket.name, () => findMissingDots(link, bucket));
    if (target.within(bucket.vector)) {
      // Free the rows, and save later measurements the comparison.
      targets.set(bucket.name, new VersionVector());
      return false;
    }
    // This runs often during a first sync, so stop at the first writer that is still missing.
    for (const [writerId, set] of target.entries()) {
      if (within(set, bucket.vector.get(writerId))) continue;
      const row = new VersionVector([[writerId, set]]);
      if (findMissingDots(link, bucket, row).size > 0) return true;
    }
    return false;
  }
}
