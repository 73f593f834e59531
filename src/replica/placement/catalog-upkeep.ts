import type { BucketDefinition, CatalogStatement } from '../../model/placement/statements.js';
import { listStoredNames } from '../../model/placement/stored-names.js';
import { actsAsMember, type ReplicaCore } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import type { PlacementState } from './placement-state.js';

/** How long the first admin waits, so that one statement covers several changes. */
const FIRST_DELAY_MS = 500;
/** How much longer each further admin waits. It adds the statement only if the others have failed to. */
const FALLBACK_DELAY_MS = 3_000;
const MAX_FALLBACKS = 10;

/** Finds the statements that follow from changes of the members and their copies. Only admins add them. */
export class CatalogUpkeep {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  #version = -1;
  nextWakeAt = Infinity;

  constructor(core: ReplicaCore, state: PlacementState) {
    this.#core = core;
    this.#state = state;
  }

  end({ now }: Turn): void {
    const state = this.#state;
    if (this.#version === state.version) return;
    this.#version = state.version;
    if (this.#listMissing().length === 0) this.nextWakeAt = Infinity;
    else
      this.nextWakeAt = Math.min(this.nextWakeAt, now + FIRST_DELAY_MS + FALLBACK_DELAY_MS * this.#getRank());
  }

  takeDue({ now }: Turn): CatalogStatement[] {
    if (now < this.nextWakeAt) return [];
    // If the caller fails to add a statement, the next `end` schedules it again.
    [this.nextWakeAt, this.#version] = [Infinity, -1];
    return this.#listMissing();
  }

  /** Counts the running admins that go before this peer. */
  #getRank(): number {
    const { self, members } = this.#core;
    const before = this.#state
      .listMatching([])
      .filter((peer) => peer < self.peer && !members.isDown(peer) && this.#state.getRole(peer) !== 'member');
    return Math.min(before.length, MAX_FALLBACKS);
  }

  #listMissing(): CatalogStatement[] {
    const core = this.#core;
    if (!actsAsMember(core) || !core.isRecovered || core.options.trustStore?.state.isRestricted) return [];
    return this.#state.catalog
      .list()
      .filter((definition) => definition.formerOn && this.#isHandedOver(definition))
      .map(({ name, id, revision }) => ({ kind: 'settle', name, id, revision }));
  }

  /** Whether the bucket is served, and no peer needs `formerOn` for its copy. */
  #isHandedOver(definition: BucketDefinition): boolean {
    const state = this.#state;
    return (
      !state.listFormerHolders(definition).some(({ hasAccess }) => hasAccess) &&
      listStoredNames(definition).every((stored) =>
        state.listCopies(stored).some((copy) => copy.state === 'serving'),
      )
    );
  }
}
