import type { BucketName } from '../../../src/model/base/ids.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { CellChange } from '../../../src/replica/state/store-interface.ts';
import { activeLinks } from '../../../src/replica/core/replica-core.ts';
import type { Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { World } from '../../../simulator/world.ts';
import { Violation } from '../violation.ts';
import { isSameDot } from './op-log.ts';

/** The time in milliseconds after which a peer with no connections may assume that it is the only peer. */
const ALONE_MS = 5_000;

/**
 * The version vectors of one healthy peer, captured at the moment when a corrupted peer restarted with an
 * empty store.
 */
interface PeerVectors {
  readonly peer: SimPeer;
  readonly incarnation: number;
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
}

/**
 * Checks that salvage (recovering writes from a corrupted store) never restores a deleted value while a
 * reachable peer knows about the delete. It is a violation even if the value reappears only briefly (rule
 * "restart empty" in docs/internals/replication.md).
 */
export class SalvageChecker {
  readonly #world: World;
  readonly #restarts = new Map<SimPeer, { readonly at: number; readonly others: readonly PeerVectors[] }>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Call this when a peer restarts with an empty store after corruption. */
  restartedEmpty(peer: SimPeer): void {
    const others = this.#world.running.filter((other) => other !== peer && other.isRecovered);
    this.#restarts.set(peer, { at: this.#world.now, others: others.map(captureVectors) });
  }

  handled(peer: SimPeer, { persist, replies }: Effects): void {
    const hasSalvaged = replies.some(
      ({ outcome }) => !(outcome instanceof Error) && outcome.kind === 'salvaged',
    );
    const restart = this.#restarts.get(peer);
    if (!hasSalvaged || !restart) return;
    const linked = new Set(activeLinks(peer.replica.core).map(({ hello }) => hello?.peer));
    const isWaiting = linked.size === 0 && this.#world.now - restart.at < ALONE_MS;
    for (const { peer: other, incarnation, vectors } of restart.others) {
      const id = other.replica.peerId;
      const isAwaited = isWaiting && peer.replica.members.get(id) !== undefined;
      const isReachable = linked.has(id) || isAwaited;
      if (other.incarnation !== incarnation || !isReachable) continue;
      for (const put of persist?.puts ?? []) checkPut(peer, other, put, vectors.get(put.bucket));
    }
  }
}

function captureVectors(peer: SimPeer): PeerVectors {
  const buckets = [...peer.replica.core.buckets.values()];
  const vectors = new Map(buckets.map(({ name, vector }) => [name, vector.clone()]));
  return { peer, incarnation: peer.incarnation, vectors };
}

function checkPut(
  peer: SimPeer,
  other: SimPeer,
  { bucket, key, before, after }: CellChange,
  covered = new VersionVector(),
): void {
  const { policy, deferred } = peer.getBucket(bucket);
  // Skip the check while writes are deferred, because the superseding write may be among them. A peer defers
  // writes whose timestamps are in the future.
  if (policy.name !== other.getBucket(bucket).policy.name || deferred.size > 0) return;
  for (const entry of after) {
    const isSalvaged = isPermanent(entry) && !before.some((former) => isSameDot(former, entry));
    if (!isSalvaged || !covered.covers(entry)) continue;
    if (other.view.get(bucket, key).some((former) => isSameDot(former, entry))) continue;
    const what = `${dotToText(entry)} of '${key}'`;
    throw new Violation(
      'salvage',
      `${peer.url} restores ${what}, which its reachable peer ${other.url} has removed`,
    );
  }
}
