import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.js';
import type { Health } from '../../contract/types/health.js';
import type { Engine } from '../../runtime/engine.js';
import { RumeurError } from '../../model/base/errors.js';

/** Who comes up waits so long for the others at most, before it counts as ready without them, milliseconds. */
const MAX_SYNC_WAIT_MS = 10_000;
/** A peer gets over a mistake by itself; after so long it has not, milliseconds. */
const MAX_RECOVERY_MS = 60_000;

/** Tells whether a peer lives and may be sent traffic. It looks when it is asked. */
export class HealthChecker {
  readonly #startedAt: number;
  #hasSynced = false;

  /** @param startedAt milliseconds since 1970 */
  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  /** @param hasLeaders whether the leader of every leader bucket is known. @param now milliseconds since 1970 */
  check({ inspector, state }: Engine, hasLeaders: boolean, now: number): Omit<Health, 'writes'> {
    const { failure } = inspector.resources();
    const isBroken = failure?.code === 'INTERNAL' && now - failure.since > MAX_RECOVERY_MS;
    this.#hasSynced ||= now - this.#startedAt >= MAX_SYNC_WAIT_MS || (hasLeaders && inspector.isCaughtUp());
    const awaited = hasLeaders ? 'it is still fetching what the others have' : 'it knows of no leader yet';
    const isStale = inspector.memoryState === 'critical' && inspector.isBehind();
    return {
      replica: isBroken ? 'the peer does not get over a mistake by itself' : undefined,
      store:
        state.error?.message ??
        (state.isComplete ? undefined : 'what it had before it was damaged is being put back'),
      sync: isStale ? `${MEMORY_EFFECTS.critical}: ${MEMORY_HINT}` : this.#hasSynced ? undefined : awaited,
    };
  }
}

/** Between two looks, milliseconds. */
const POLL_INTERVAL_MS = 20;

interface Waiter {
  /** As `performance.now` has it. */
  readonly until: number;
  /** Without an argument: it is ready. */
  readonly settle: (error?: RumeurError) => void;
}

/** Lets wait until a peer is ready, as `/readyz` sees it. It looks while somebody waits, once for all of them. */
export class ReadinessWaiter {
  readonly #health: () => Health;
  readonly #closed: () => RumeurError | undefined;
  readonly #waiting = new Set<Waiter>();

  /** @param closed why there is nothing to wait for any more */
  constructor(health: () => Health, closed: () => RumeurError | undefined) {
    this.#health = health;
    this.#closed = closed;
  }

  /** @throws `TIMEOUT` saying what is missing, and what `closed` says */
  wait(ms: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error?: RumeurError): void => (error ? reject(error) : resolve());
      this.#waiting.add({ until: performance.now() + ms, settle });
      if (this.#waiting.size === 1) this.#poll();
    });
  }

  #poll(): void {
    const closed = this.#closed();
    const { store, sync } = this.#health();
    const missing = store ?? sync;
    for (const one of this.#waiting) {
      const isLate = performance.now() >= one.until;
      if (!closed && missing !== undefined && !isLate) continue;
      this.#waiting.delete(one);
      one.settle(closed ?? (missing === undefined ? undefined : notReadyError(missing)));
    }
    if (this.#waiting.size > 0) setTimeout(() => this.#poll(), POLL_INTERVAL_MS);
  }
}

const notReadyError = (missing: string): RumeurError =>
  new RumeurError('TIMEOUT', `the peer is not ready in time: ${missing}`, {
    hint: 'wait for longer, or go on without: the status says who is how far ahead',
  });
