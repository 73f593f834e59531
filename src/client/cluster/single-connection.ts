/**
 * Decides which endpoints to dial for a client that keeps one connection, such as a web page.
 *
 * The client dials one endpoint at a time, and only while its peer fails it. The pool then compares the old and
 * the new connection by its usual rules, and `closeSpares` closes the one that lost.
 */
import { addJitter } from '../../plumbing/async/retry.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';
import { LISTING_INTERVAL_MS, REDIAL_INTERVAL_MS } from '../client-limits.ts';
import type { ClusterEndpoint } from './cluster-endpoint.ts';
import { FROZEN_AFTER_MS, reachesMajority, SUSPECT_AFTER_MS } from './health.ts';

/** The pause between two dials, once each listed endpoint has had its turn. It equals that of a lone endpoint. */
const OUTAGE_BACKOFF = { firstMs: REDIAL_INTERVAL_MS, maxMs: 2_000 };
/** The same while the peer responds, but is impaired. The other peers may be no better for a long time. */
const IMPAIRED_BACKOFF = { firstMs: 1_000, maxMs: 30_000 };

const responds = ({ isUp, silentMs }: ClusterEndpoint): boolean => isUp && silentMs < SUSPECT_AFTER_MS;

const isSound = (endpoint: ClusterEndpoint): boolean =>
  responds(endpoint) && endpoint.report?.isServing === true && reachesMajority(endpoint.report);

/** Returns the endpoint whose last probe is the oldest. A tie is random, so that clients spread over the peers. */
function findNext(endpoints: readonly ClusterEndpoint[]): ClusterEndpoint | undefined {
  const idle = endpoints.filter(({ connection, isDialling }) => !connection && !isDialling);
  let next = idle[Math.floor(Math.random() * idle.length)];
  for (const endpoint of idle) {
    if (next && endpoint.probedAt < next.probedAt) next = endpoint;
  }
  return next;
}

export class SingleConnection {
  /** The endpoint that received the last call. */
  lastUsed: ClusterEndpoint | undefined;
  readonly #listedCount: number;
  readonly #jitter = addJitter(1);
  /** The number of dials since the client last had a sound connection. */
  #dials = 0;
  #dialledAt = -Infinity;
  /** When a call last needed a second peer. */
  #neededAt = -Infinity;

  /** @param listedCount how many endpoints at the start of each list come from the options */
  constructor(listedCount: number) {
    this.#listedCount = listedCount;
  }

  /** Dials the next endpoint, if the client needs one and a dial is due. */
  dial(all: readonly ClusterEndpoint[], isCallerWaiting = false): void {
    if (all.some(isSound)) return;
    const now = performance.now();
    if (now - this.#dialledAt < this.#getPauseMs(all, isCallerWaiting)) return;
    // A page may be unable to reach any discovered address, so those get only every second turn.
    const retries = this.#dials - this.#listedCount;
    const isDiscoveredTurn = retries >= 0 && retries % 2 === 0;
    const group = isDiscoveredTurn ? all.slice(this.#listedCount) : all.slice(0, this.#listedCount);
    const next = findNext(group) ?? findNext(all);
    if (!next) return;
    this.#dials++;
    this.#dialledAt = now;
    next.forceProbe();
  }

  #getPauseMs(all: readonly ClusterEndpoint[], isCallerWaiting: boolean): number {
    // An address that swallows packets delays the next dial only briefly.
    const minMs = all.some(({ isDialling }) => isDialling) ? SUSPECT_AFTER_MS : 0;
    const retries = this.#dials - this.#listedCount;
    if (retries < 0) return minMs;
    if (isCallerWaiting) return Math.max(minMs, REDIAL_INTERVAL_MS);
    const backoff = all.some(responds) ? IMPAIRED_BACKOFF : OUTAGE_BACKOFF;
    return Math.max(minMs, this.#jitter * getBackoffMs(backoff, retries + 1));
  }

  /**
   * Dials an endpoint for a call that no connected peer can serve. Returns whether the call should wait for it.
   * @param candidates the endpoints that the call may still use
   */
  dialForCall(candidates: readonly ClusterEndpoint[]): boolean {
    const now = performance.now();
    this.#neededAt = now;
    if (candidates.some(({ isDialling, probedAt }) => isDialling && now - probedAt < FROZEN_AFTER_MS)) {
      return true;
    }
    const next = findNext(candidates.filter(({ failedAt }) => now - failedAt > LISTING_INTERVAL_MS));
    next?.forceProbe();
    return next !== undefined;
  }

  /**
   * Closes all connections but one. Their streams move to that one.
   * @param best the endpoints that may stay
   */
  closeSpares(all: readonly ClusterEndpoint[], best: readonly ClusterEndpoint[]): void {
    const kept = best.find((endpoint) => endpoint === this.lastUsed) ?? best[0];
    if (!kept) return;
    if (isSound(kept)) this.#dials = 0;
    const isSpareNeeded = performance.now() - this.#neededAt < LISTING_INTERVAL_MS;
    for (const endpoint of all) {
      if (endpoint === kept) continue;
      if (endpoint.connection && endpoint.inFlight === 0 && !isSpareNeeded) endpoint.disconnect();
      // No probe renews this error, and it must not explain the next outage.
      if (!endpoint.connection) endpoint.error = undefined;
    }
  }
}
