import { CATALOG_BUCKET } from '../../model/base/ids.js';
import { needsDefinition, toConfigRef } from '../../model/placement/config-buckets.js';
import { matchesSelectors } from '../../model/placement/selectors.js';
import type { BucketDefinition } from '../../model/placement/statements.js';
import type { BucketState } from '../core/bucket-state.js';
import { activeLinks, type ReplicaCore } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import { findMissingDots } from '../sync/remote-vectors.js';
import { createDefinition } from './bucket-changes.js';
import type { PlacementState } from './placement-state.js';

const CHECK_MS = 100;
/** How long a peer that has just started waits for a neighbour, and for the member records of that neighbour. */
const CONNECT_WAIT_MS = 5_000;

/**
 * Defines the config buckets that have `on` or `shards`, unless the cluster has defined them already. Only a
 * peer that matches `on` does so, because it starts the first copy.
 */
export class ConfigSeeding {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  readonly #catalog: BucketState;
  #startedAt: number | undefined;
  nextWakeAt = 0;

  constructor(core: ReplicaCore, state: PlacementState, catalog: BucketState) {
    this.#core = core;
    this.#state = state;
    this.#catalog = catalog;
  }

  /** Returns the definitions to add now. If the caller fails to add one, it is returned again. */
  takeDue(turn: Turn): BucketDefinition[] {
    if (turn.now < this.nextWakeAt) return [];
    const core = this.#core;
    const { catalog, configured } = this.#state;
    const missing = [...configured].filter(
      ([name, bucket]) =>
        needsDefinition(bucket) &&
        matchesSelectors(bucket.on ?? [], this.#state.getLabels(core.self.peer)) &&
        catalog.find(name).length === 0 &&
        !catalog.isDeleted(toConfigRef(name, bucket)),
    );
    this.nextWakeAt =
      missing.length === 0 || core.options.temporary || core.isRetiring ? Infinity : turn.now + CHECK_MS;
    if (this.nextWakeAt === Infinity || !this.#knowsCluster(turn)) return [];
    return missing.map(([name, { voters, ...bucket }]) =>
      createDefinition(core, turn.wall, {
        ...bucket,
        ...toConfigRef(name, bucket),
        voters: typeof voters === 'number' ? voters : undefined,
      }),
    );
  }

  /** Whether this peer has the catalog and the members of a neighbour, or has no neighbour to wait for. */
  #knowsCluster({ now }: Turn): boolean {
    const { isRecovered, members, addresses } = this.#core;
    const hasWaited = now - (this.#startedAt ??= now) >= CONNECT_WAIT_MS;
    const links = activeLinks(this.#core);
    if (!isRecovered) return false;
    if (links.length === 0) return hasWaited || (!members.hasOthers && [...addresses.active()].length === 0);
    const isSynced = links.some(
      (link) => link.completeVectors.has(CATALOG_BUCKET) && findMissingDots(link, this.#catalog).size === 0,
    );
    return isSynced && (members.hasOthers || hasWaited);
  }
}
