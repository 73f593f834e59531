/** Chooses one endpoint among those that may serve a call. This module has no I/O, timers or clock. */
import type { BalanceRule } from './options.ts';

/** Endpoints that are at most this much slower than the fastest one count as equally fast. */
const LATENCY_WINDOW_MS = 15;
/** The weight of the newest sample in the average round-trip time. */
const RTT_SMOOTHING = 0.2;

export interface BalancedEndpoint {
  readonly weight: number;
  readonly rttMs: number | null;
  readonly inFlight: number;
  /** The state of the weighted round robin. It starts at 0, and only this module changes it. */
  credit: number;
}

export const averageRtt = (average: number | null, sampleMs: number): number =>
  average === null ? sampleMs : RTT_SMOOTHING * sampleMs + (1 - RTT_SMOOTHING) * average;

/**
 * Applies a balancing rule. With `latency`, it stays with an endpoint, because a call at another peer must
 * often wait until the client's last write has arrived there.
 */
export class Balancer<E extends BalancedEndpoint> {
  readonly #rule: BalanceRule;
  readonly #random: () => number;
  /** The endpoints in use. A later one serves only the calls that the earlier ones cannot. */
  #chosen: E[] = [];

  constructor(rule: BalanceRule, random: () => number) {
    this.#rule = rule;
    this.#random = random;
  }

  choose(candidates: readonly E[]): E | undefined {
    const current = this.#chosen.find((endpoint) => candidates.includes(endpoint));
    if (current) return current;
    const next = chooseEndpoint(this.#rule, candidates, this.#random);
    if (next && this.#rule === 'latency') this.#chosen.push(next);
    return next;
  }

  /** Forgets the other endpoints, so that the client does not return to one as soon as it recovers. */
  keepOnly(endpoints: readonly E[]): void {
    this.#chosen = this.#chosen.filter((endpoint) => endpoints.includes(endpoint));
  }
}

/**
 * Returns `undefined` only if there are no candidates.
 * @param random returns a number from 0 up to but excluding 1
 */
export function chooseEndpoint<E extends BalancedEndpoint>(
  rule: BalanceRule,
  candidates: readonly E[],
  random: () => number,
): E | undefined {
  if (candidates.length <= 1) return candidates[0];
  return rule === 'latency'
    ? chooseByLatency(candidates, random)
    : chooseInTurn(candidates, rule === 'weighted');
}

/** The rule of MongoDB's "Server Selection" specification: a latency window, then the best of two choices. */
function chooseByLatency<E extends BalancedEndpoint>(candidates: readonly E[], random: () => number): E {
  let fastestMs = Infinity;
  for (const { rttMs } of candidates) fastestMs = Math.min(fastestMs, rttMs ?? 0);
  const near = candidates.filter(({ rttMs }) => (rttMs ?? 0) <= fastestMs + LATENCY_WINDOW_MS);
  const index = Math.floor(random() * near.length);
  // The offset is at least 1, so that the two choices differ.
  const offset = 1 + Math.floor(random() * (near.length - 1));
  const secondIndex = (index + offset) % near.length;
  const first = near[index] as E;
  const second = near[secondIndex] as E;
  return second.inFlight < first.inFlight ? second : first;
}

/** Smooth weighted round robin, as in nginx. It interleaves the endpoints instead of sending bursts. */
function chooseInTurn<E extends BalancedEndpoint>(candidates: readonly E[], usesWeights: boolean): E {
  let chosen = candidates[0] as E;
  let total = 0;
  for (const endpoint of candidates) {
    const weight = usesWeights ? endpoint.weight : 1;
    total += weight;
    endpoint.credit += weight;
    if (endpoint.credit > chosen.credit) chosen = endpoint;
  }
  chosen.credit -= total;
  return chosen;
}
