import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.js';
import type { DnsStatus } from '../../contract/schemas/status.js';
import type { Health } from '../../contract/types/health.js';
import type { Engine } from '../../runtime/engine.js';
import { RumeurError } from '../../model/base/errors.js';
import { toUserName } from '../../model/placement/stored-names.js';
import type { ConsensusService } from '../consensus/consensus-service.js';

/** How long a starting peer waits for peers that it cannot reach, or for a leader, in milliseconds. */
const MAX_UNREACHABLE_WAIT_MS = 10_000;
/**
 * The time that a peer has to recover from an internal error, in milliseconds. After that, its liveness check
 * fails.
 */
const MAX_RECOVERY_MS = 60_000;

const CATCHING_UP = 'the peer is still catching up';

/** The checks that decide whether a peer is alive and ready. */
export type Readiness = Omit<Health, 'writes'>;

export interface HealthDependencies {
  readonly engine: Engine;
  readonly consensus: ConsensusService;
  /** Absent if `peers` has no DNS entries. */
  readonly dns: { readonly status: DnsStatus[] } | undefined;
  /** Milliseconds since 1970. */
  readonly wallClock: () => number;
}

/**
 * Computes the liveness and readiness of a peer on demand. docs/guides/monitoring.md lists the rules. A peer
 * that has caught up once does not depend on other peers again, so that their failure leaves it in service.
 */
export class HealthChecker {
  isStopping = false;
  readonly #dependencies: HealthDependencies;
  /** The start of the bounded wait: the start of the peer, or the last check that found it behind. */
  #waitingSince: number;
  #hasSynced = false;

  constructor(dependencies: HealthDependencies) {
    this.#dependencies = dependencies;
    this.#waitingSince = dependencies.wallClock();
  }

  check(): Readiness {
    const { engine, wallClock } = this.#dependencies;
    const { inspector, state, writeRefusal } = engine;
    const { failure } = inspector.resources();
    const isBroken = failure?.code === 'INTERNAL' && wallClock() - failure.since > MAX_RECOVERY_MS;
    let startupProblem: string | undefined;
    if (!this.#hasSynced) {
      startupProblem = this.#findStartupProblem(wallClock());
      this.#hasSynced = startupProblem === undefined;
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
    const { engine, consensus, dns } = this.#dependencies;
    const { source, isWaiting, isIsolated, isEmpty } = engine.inspector.measureCatchUp();
    const groups = [...consensus.buckets.values()];
    const group = groups.find(({ state }) => state.leaderName !== undefined && state.isCatchingUp);
    let behind: string | undefined;
    if (source !== undefined) behind = `${CATCHING_UP} with ${source}`;
    else if (group) behind = `${CATCHING_UP} as a voter of '${toUserName(group.name)}'`;
    else if (isIsolated && isEmpty) behind = `${CATCHING_UP}: it has no data, and reaches none of its peers`;
    if (behind !== undefined) {
      this.#waitingSince = now;
      return behind;
    }
    // The remaining problems depend on other peers, so the wait for them is bounded.
    if (now - this.#waitingSince >= MAX_UNREACHABLE_WAIT_MS) return undefined;
    const isResolving = dns?.status.some(({ resolvedAt }) => resolvedAt === null);
    if (isWaiting || isIsolated || isResolving) {
      return `${CATCHING_UP}: it is waiting for other peers`;
    }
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
