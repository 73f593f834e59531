import type { BucketName } from '../../../src/model/base/ids.js';
import { isLive } from '../../../src/model/cell.js';
import { dotToText } from '../../../src/model/vector/dot.js';
import { VersionVector } from '../../../src/model/vector/version-vector.js';
import type { CellChange } from '../../../src/replica/state/store-interface.js';
import { activeLinks } from '../../../src/replica/core/shared-state.js';
import type { Step } from '../../../src/replica/core/inputs-and-effects.js';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { World } from '../../../simulator/world.js';
import { Violation } from '../violation.js';
import { isSameDot } from './op-log.js';

/** Who has heard nobody for so long may take itself for alone, milliseconds. */
const ALONE_MS = 5_000;

/** What another peer covered when a damaged one began anew. */
interface Other {
  readonly peer: SimPeer;
  readonly life: number;
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
}

/** Rule 15: no deleted value is put back, be it for a moment, while somebody is in reach who knows better. */
export class PutBackWatch {
  readonly #world: World;
  readonly #begun = new Map<SimPeer, { readonly at: number; readonly others: readonly Other[] }>();

  constructor(world: World) {
    this.#world = world;
  }

  /** A peer has begun anew after damage. */
  renewed(peer: SimPeer): void {
    const others = this.#world.running.filter((other) => other !== peer && other.isRestored);
    this.#begun.set(peer, {
      at: this.#world.now,
      others: others.map((other) => ({
        peer: other,
        life: other.incarnation,
        vectors: new Map(
          [...other.replica.core.buckets.values()].map(({ name, vector }) => [name, vector.clone()]),
        ),
      })),
    });
  }

  handled(peer: SimPeer, { persist, replies }: Step): void {
    const isRestore = replies.some(
      ({ outcome }) => !(outcome instanceof Error) && outcome.kind === 'restored',
    );
    const begun = this.#begun.get(peer);
    if (!isRestore || !begun) return;
    const linked = new Set(activeLinks(peer.replica.core).map(({ hello }) => hello?.peer));
    const isWaiting = linked.size === 0 && this.#world.now - begun.at < ALONE_MS;
    for (const { peer: other, life, vectors } of begun.others) {
      const id = other.replica.peerId;
      const isInReach = linked.has(id) || (isWaiting && peer.replica.members.get(id) !== undefined);
      if (other.incarnation !== life || !isInReach) continue;
      for (const put of persist?.puts ?? []) checkPut(peer, other, put, vectors.get(put.bucket));
    }
  }
}

function checkPut(
  peer: SimPeer,
  other: SimPeer,
  { bucket, key, before, after }: CellChange,
  covered = new VersionVector(),
): void {
  const { policy, deferred } = peer.getBucket(bucket);
  // What has taken its place may come from the future, and does not count yet.
  if (policy.name !== other.getBucket(bucket).policy.name || deferred.size > 0) return;
  for (const entry of after) {
    const isBack = isLive(entry) && !before.some((former) => isSameDot(former, entry));
    if (!isBack || !covered.covers(entry)) continue;
    if (other.view.get(bucket, key).some((former) => isSameDot(former, entry))) continue;
    const what = `${dotToText(entry)} of '${key}'`;
    throw new Violation('hasty', `${peer.url} puts back ${what}, which is gone at ${other.url} in reach`);
  }
}
