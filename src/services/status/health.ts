import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.js';
import type { Health } from '../../contract/types/health.js';
import type { Engine } from '../../runtime/engine.js';

/** Who comes up waits so long for the others at most, before it counts as ready without them, milliseconds. */
const SYNC_WITHIN_MS = 10_000;
/** A peer gets over a mistake by itself; after so long it has not, milliseconds. */
const BROKEN_FOR_MS = 60_000;

/** Tells whether a peer lives and may be sent traffic. It looks when it is asked. */
export class Doctor {
  readonly #startedAt: number;
  #hasSynced = false;

  /** @param startedAt milliseconds since 1970 */
  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  /** @param hasLeaders whether the leader of every leader bucket is known. @param now milliseconds since 1970 */
  examine({ inspector, state }: Engine, hasLeaders: boolean, now: number): Omit<Health, 'writes'> {
    const { failure } = inspector.resources();
    const isBroken = failure?.code === 'INTERNAL' && now - failure.since > BROKEN_FOR_MS;
    this.#hasSynced ||= now - this.#startedAt >= SYNC_WITHIN_MS || (hasLeaders && inspector.isCaughtUp());
    const awaited = hasLeaders ? 'it is still fetching what the others have' : 'it knows of no leader yet';
    const isStale = inspector.memoryState === 'critical' && inspector.isBehind();
    return {
      life: isBroken ? 'the peer does not get over a mistake by itself' : undefined,
      store:
        state.error?.message ??
        (state.isComplete ? undefined : 'what it had before it was damaged is being put back'),
      sync: isStale ? `${MEMORY_EFFECTS.critical}: ${MEMORY_HINT}` : this.#hasSynced ? undefined : awaited,
    };
  }
}
