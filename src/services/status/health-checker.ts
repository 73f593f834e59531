import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.ts';
import type { Readiness } from '../../contract/types/health.ts';
import type { NotReady } from '../../contract/schemas/status.ts';
import { describeWait } from '../../reporting/wait-errors.ts';
import type { VoterInfo } from '../../model/consensus/leadership.ts';
import type { Engine } from '../../runtime/engine.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { ConsensusService } from '../consensus/consensus-service.ts';
import {
  CATCHING_UP_TEXT,
  type CatchUpState,
  describeVersionRefusal,
  MAX_UNREACHABLE_WAIT_MS,
} from './catch-up-state.ts';
import { START_OVER_HINT } from '../../model/base/absent-peer-hints.ts';

/**
 * The time that a peer has to recover from an internal error, in milliseconds. After that, its liveness check
 * fails.
 */
const MAX_RECOVERY_MS = 60_000;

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
    const startupProblem = this.#updateStartup();
    const { replica, store, sync } = this.#checkRunningPeer();
    const reason = store ?? sync;
    const notReady = reason === undefined ? startupProblem : { reason, waitingFor: [] };
    return { replica, store, sync: sync ?? startupProblem?.reason, notReady };
  }

  #checkRunningPeer(): Omit<Readiness, 'notReady'> {
    const { engine, wallClock } = this.#dependencies;
    const { inspector, state, writeRefusal } = engine;
    const { failure } = inspector.resources();
    const isBroken = failure?.code === 'INTERNAL' && wallClock() - failure.since > MAX_RECOVERY_MS;
    const isStale = inspector.memoryState === 'critical' && inspector.isBehind();
    const stopping = this.isStopping ? 'this peer is stopping' : undefined;
    const evicted = inspector.isEvicted
      ? `the peer was evicted from its cluster: ${START_OVER_HINT}`
      : undefined;
    const { versionRefusal } = inspector;
    const refused = versionRefusal?.isOutnumbered
      ? describeVersionRefusal(versionRefusal.urls).reason
      : undefined;
    const recovering = state.isComplete ? undefined : 'store is recovering from corruption';
    const stale = isStale ? `${MEMORY_EFFECTS.critical}: ${MEMORY_HINT}` : undefined;
    return {
      replica: isBroken ? 'the peer failed to recover from an internal error' : undefined,
      store: state.error?.message ?? recovering,
      sync: writeRefusal?.message ?? stopping ?? evicted ?? refused ?? stale,
    };
  }

  #updateStartup(): NotReady | undefined {
    const { catchUp, wallClock } = this.#dependencies;
    if (this.#hasStarted && !catchUp.isPending) return undefined;
    const problem = this.#findStartupProblem(wallClock());
    this.#hasStarted = problem === undefined;
    return problem;
  }

  #findStartupProblem(now: number): NotReady | undefined {
    const { catchUp, consensus } = this.#dependencies;
    const problem = catchUp.update();
    if (problem !== undefined) return problem;
    const groups = [...consensus.buckets.values()];
    const group = groups.find(({ state }) => state.leaderName !== undefined && state.isCatchingUp);
    if (group?.state.leaderName !== undefined) {
      this.#voterBehindAt = now;
      const text = `${CATCHING_UP_TEXT} as a voter of '${toUserName(group.name)}'`;
      return describeWait(text, [group.state.leaderName]);
    }
    // An election depends on other peers, so the wait for it is bounded.
    const waitingSince = Math.max(catchUp.lastBehindAt, this.#voterBehindAt);
    if (now - waitingSince >= MAX_UNREACHABLE_WAIT_MS) return undefined;
    const leaderless = groups.filter(({ state }) => state.leaderName === undefined);
    if (leaderless.length === 0) return undefined;
    const voters = leaderless.flatMap(({ state }) => state.leadership.voters);
    if (!this.#mayFindLeader(voters)) return undefined;
    const absent = voters.filter(({ state }) => state !== 'up').map(({ name }) => name);
    return describeWait('no leader is known yet', [...new Set(absent)]);
  }

  /** An offline peer finds no leader. A voter still awaits a slow dial, because a rolling update stops the next voter. */
  #mayFindLeader(voters: readonly VoterInfo[]): boolean {
    const { inspector, peerId } = this.#dependencies.engine;
    if (inspector.linkCount > 0 || !inspector.isCutOff) return true;
    // A sole voter elects itself.
    if (voters.length > 0 && voters.every(({ id }) => id === peerId)) return true;
    const isVoter = voters.some(({ id }) => id === peerId);
    return isVoter && inspector.measureCatchUp().isLinking;
  }
}
