import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.js';
import type { Health } from '../../contract/types/health.js';
import type { Engine } from '../../runtime/engine.js';
import { RumeurError } from '../../model/base/errors.js';
import { toUserName } from '../../model/placement/stored-names.js';
import type { ConsensusService } from '../consensus/consensus-service.js';
import { CATCHING_UP_TEXT, type CatchUpState, MAX_UNREACHABLE_WAIT_MS } from './catch-up-state.js';

/**
 * The time that a peer has to recover from an internal error, in milliseconds. After that, its liveness check
 * fails.
 */
const MAX_RECOVERY_MS = 60_000;

/** The checks that decide whether a peer is alive and ready. */
export type Readiness = Omit<Health, 'writes'>;

export interface HealthDependencies {
  readonly engine: Engine;
  readonly consensus: ConsensusService;
  readonly catchUp: CatchUpState;
  /** Milliseconds since 1970. */
  readonly wallClock: () => number;
}

/**
 * Computes the liveness and readiness of a peer on demand. docs/guides/monitoring.md lists the rules. A
 * starting peer must catch up, and also be able to vote, because a rolling update stops the next voter.
 */
export class HealthChecker {
  isStopping = false;
  readonly #dependencies: HealthDependencies;
  /** The time of the last check that found this peer behind its leader. */
  #voterBehindAt = -Infinity;
  #hasStarted = false;

  constructor(dependencies: HealthDependencies) {
    this.#dependencies = dependencies;
  }

  check(): Readiness {
    const { engine, catchUp, wallClock } = this.#dependencies;
    const { inspector, state, writeRefusal } = engine;
    const { failure } = inspector.resources();
    const isBroken = failure?.code === 'INTERNAL' && wallClock() - failure.since > MAX_RECOVERY_MS;
    let startupProblem: string | undefined;
    if (!this.#hasStarted || catchUp.isPending) {
      startupProblem = this.#findStartupProblem(wallClock());
      this.#hasStarted = startupProblem === undefined;
    }
    const isStale = inspector.memoryState === 'critical' && inspector.isBehind();
    const stopping = this.isStopping ? 'this peer is stopping' : undefined;
    const evicted = inspector.isEvicted ? 'the peer was evicted from its cluster' : undefined;
    const recovering = state.isComplete ? undefined : 'store is recovering from corruption';
    const stale = isStale ? `${MEMORY_EFFECTS.critical}: ${MEMORY_HINT}` : undefined;
    return {
      replica: isBroken ? 'the peer failed to recover from an internal error' : undefined,
      store: state.error?.message ?? recovering,
      sync: writeRefusal?.message ?? stopping ?? evicted ?? stale ?? startupProblem,
    };
  }

  #findStartupProblem(now: number): string | undefined {
    const { catchUp, consensus } = this.#dependencies;
    const problem = catchUp.update();
    if (problem !== undefined) return problem;
    const groups = [...consensus.buckets.values()];
    const group = groups.find(({ state }) => state.leaderName !== undefined && state.isCatchingUp);
    if (group) {
      this.#voterBehindAt = now;
      return `${CATCHING_UP_TEXT} as a voter of '${toUserName(group.name)}'`;
    }
    // An election depends on other peers, so the wait for it is bounded.
    const waitingSince = Math.max(catchUp.lastBehindAt, this.#voterBehindAt);
    if (now - waitingSince >= MAX_UNREACHABLE_WAIT_MS) return undefined;
    return groups.every(({ state }) => state.leaderName !== undefined) ? undefined : 'no leader is known yet';
  }
}

const POLL_INTERVAL_MS = 20;

interface Waiter {
  /** The deadline, as a `performance.now()` value. */
  readonly deadline: number;
  /** Called without an argument when the peer is ready. */
  readonly settle: (error?: RumeurError) => void;
}

/**
 * Waits until the peer is ready, as defined by `/readyz`. All waiters share one polling loop, which stops
 * when no waiter is left.
 */
export class ReadinessWaiter {
  readonly #health: () => Readiness;
  readonly #closed: () => RumeurError | undefined;
  readonly #waiting = new Set<Waiter>();

  /** @param closed returns an error once the peer has closed */
  constructor(health: () => Readiness, closed: () => RumeurError | undefined) {
    this.#health = health;
    this.#closed = closed;
  }

  /** @throws `TIMEOUT` with the reason why the peer is not ready, or the error from `closed` */
  wait(ms: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error?: RumeurError): void => (error ? reject(error) : resolve());
      this.#waiting.add({ deadline: performance.now() + ms, settle });
      if (this.#waiting.size === 1) this.#poll();
    });
  }

  #poll(): void {
    const closed = this.#closed();
    const { store, sync } = this.#health();
    const reason = store ?? sync;
    for (const waiter of this.#waiting) {
      const isLate = performance.now() >= waiter.deadline;
      if (closed) waiter.settle(closed);
      else if (reason === undefined) waiter.settle();
      else if (isLate) waiter.settle(notReadyError(reason));
      else continue;
      this.#waiting.delete(waiter);
    }
    if (this.#waiting.size > 0) setTimeout(() => this.#poll(), POLL_INTERVAL_MS);
  }
}

const notReadyError = (reason: string): RumeurError =>
  new RumeurError('TIMEOUT', `the peer did not become ready in time: ${reason}`, {
    hint: 'use a longer timeout, or continue without waiting. The status shows the replication lag for each peer',
  });
