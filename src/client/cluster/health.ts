/**
 * Judges the endpoints from their probes. This module has no I/O, timers or clock.
 *
 * The client measures silence by counting the ticks of a timer. A client whose event loop stalls misses
 * ticks, so it does not attribute its own pause to the peers.
 */
import type { PeerReport, ReportedLeader } from '../../contract/types/peer-report.ts';
import type { EndpointInfo } from './options.ts';

export const TICK_MS = 250;
export const PROBE_INTERVAL_MS = 500;
/** An endpoint that is silent for this long receives no new calls. */
export const SUSPECT_AFTER_MS = 1_000;
/** An endpoint that is silent for this long, while another one responds, is disconnected. */
export const FROZEN_AFTER_MS = 2_250;
/** The same limit for a lone endpoint. It equals the time that Engine.IO waits for a heartbeat. */
const LONE_FROZEN_AFTER_MS = 20_000;
/** An endpoint counts as frozen only if its silence is this many times another endpoint's round trip. */
const SLOWNESS_FACTOR = 4;

export interface ObservedEndpoint {
  /** Whether the endpoint is connected, is not being drained, and has a closed circuit. */
  readonly isUp: boolean;
  /** Whether the client has no other endpoint. Avoiding a slow or failing peer then gains nothing. */
  readonly isLone?: boolean;
  /** How long a probe has been pending since the last reply, or the last progress of a transfer. */
  readonly silentMs: number;
  /** Whether the last probe is too old to rely on. A new one is then pending. */
  readonly isStale?: boolean;
  /** The round-trip time of the last probe. */
  readonly lastRttMs: number;
  readonly report: Pick<PeerReport, 'isServing' | 'known' | 'reachable' | 'leaders'> | undefined;
}

const isResponsive = ({ isStale, silentMs }: ObservedEndpoint): boolean =>
  !isStale && silentMs < SUSPECT_AFTER_MS;

export const acceptsCalls = (endpoint: ObservedEndpoint): boolean =>
  endpoint.isUp && (endpoint.isLone === true || isResponsive(endpoint));

export const reachesMajority = ({ reachable, known }: Pick<PeerReport, 'known' | 'reachable'>): boolean =>
  2 * reachable > known;

/** Returns the shortest silence after which the client may close the connection, in milliseconds. */
export const getFrozenAfterMs = ({ isLone }: ObservedEndpoint): number =>
  isLone ? LONE_FROZEN_AFTER_MS : FROZEN_AFTER_MS;

export function judgeState(
  endpoint: ObservedEndpoint,
  all: readonly ObservedEndpoint[],
): EndpointInfo['state'] {
  if (!endpoint.isUp) return 'down';
  return isResponsive(endpoint) && !isImpaired(endpoint, all) ? 'healthy' : 'degraded';
}

/**
 * Whether the peer reports a problem of its own, or is cut off. A peer is cut off if it reaches no majority
 * while another endpoint reaches more peers. The last survivors of a cluster therefore stay healthy.
 */
export function isImpaired({ report }: ObservedEndpoint, all: readonly ObservedEndpoint[]): boolean {
  if (!report?.isServing) return true;
  if (reachesMajority(report)) return false;
  const { reachable } = report;
  return all.some((other) => other.isUp && other.report && other.report.reachable > reachable);
}

/**
 * Whether to give up on a silent connection. If no other endpoint responds much faster, the cause may be the
 * network or general overload, and disconnecting would only fail the calls in flight. The client then waits
 * for `timeoutMs`.
 */
export function isFrozen(
  endpoint: ObservedEndpoint,
  all: readonly ObservedEndpoint[],
  timeoutMs: number,
): boolean {
  const { silentMs } = endpoint;
  if (silentMs < getFrozenAfterMs(endpoint)) return false;
  if (silentMs >= timeoutMs) return true;
  const isMuchFaster = (other: ObservedEndpoint): boolean =>
    other.isUp && isResponsive(other) && SLOWNESS_FACTOR * other.lastRttMs <= silentMs;
  return all.some(isMuchFaster);
}

/** Returns the leader of each leader bucket, according to the report with the highest term. */
export function mergeLeaders(all: readonly ObservedEndpoint[]): Map<string, ReportedLeader> {
  const leaders = new Map<string, ReportedLeader>();
  for (const { report } of all.filter(acceptsCalls)) {
    for (const [bucket, leader] of Object.entries(report?.leaders ?? {})) {
      const best = leaders.get(bucket);
      const isNewer = !best || leader.term > best.term;
      const fillsVacancy = best?.id === null && leader.term === best.term;
      if (isNewer || fillsVacancy) leaders.set(bucket, leader);
    }
  }
  return leaders;
}
