/** Finds the causes of slow calls, for `doctor` and the console. */
import { MAX_FLUSH_MS, MAX_ZONE_RTT_MS } from '../../contract/limits.ts';
import type { ClusterStatus, PeerSummary } from '../../contract/schemas/diagnostics.ts';
import { MAX_RTT_MS } from '../../model/base/supported-links.ts';
import { formatDuration, formatList } from '../format.ts';
import { listRespondingPeers, type RespondingPeer } from './peer-conditions.ts';

export interface SpeedProblem {
  readonly code:
    | 'EVENT_LOOP_BLOCKED'
    | 'PEER_STALLED'
    | 'DISK_SLOW'
    | 'LINK_SLOW'
    | 'HOLDER_OUT_OF_SYNC'
    | 'CALLER_THROTTLED';
  /** The name of the affected peer. */
  readonly peer: string;
  readonly sentence: string;
  readonly detail: string;
  readonly hint: string;
}

/** A message waits for the event loop when it is read, when it is handled, and when its answer is sent. */
const BLOCKS_PER_MESSAGE = 3;

export function listSpeedProblems(clusterStatus: ClusterStatus): SpeedProblem[] {
  const peers = listRespondingPeers(clusterStatus);
  return [
    ...peers.flatMap(checkEventLoop),
    ...peers.flatMap(checkStall),
    ...peers.flatMap(({ name, status }) => checkFlushTime(name, getFlushMs(status))),
    ...checkRoundTrips(peers),
    ...checkLateHolders(peers),
    ...peers.flatMap(checkThrottling),
  ];
}

function checkEventLoop({ name, status: { eventLoop } }: RespondingPeer): SpeedProblem[] {
  if (!eventLoop?.isBlocked) return [];
  return [
    {
      code: 'EVENT_LOOP_BLOCKED',
      peer: name,
      sentence: `The event loop of ${name} is blocked, for up to ${formatDuration(eventLoop.longestMs)} at a time`,
      detail: 'Every call at that peer waits for synchronous work in its process.',
      hint: 'find the work with `node --cpu-prof` and move it to a worker thread, or give the peer its own process and enough CPU',
    },
  ];
}

function checkStall({
  name,
  status: { isLagging, keepsPausing, eventLoop },
}: RespondingPeer): SpeedProblem[] {
  // A blocked event loop is the more precise finding.
  if (eventLoop?.isBlocked) return [];
  if (!isLagging && !keepsPausing) return [];
  return [
    {
      code: 'PEER_STALLED',
      peer: name,
      sentence: keepsPausing ? `${name} keeps pausing` : `${name} has stalled`,
      detail: keepsPausing
        ? 'Its process stops again and again, so its calls and the writes of nearby peers are slow.'
        : 'Its process was paused, blocked or overloaded, so its reads have waited for it to catch up.',
      hint: 'check its CPU quota and its load, and look for synchronous work with `node --cpu-prof`',
    },
  ];
}

const getFlushMs = ({ flushMs = 0, checkup }: PeerSummary): number =>
  Math.max(flushMs, checkup?.disk?.flushMs ?? 0);

export function checkFlushTime(name: string, flushMs: number): SpeedProblem[] {
  if (flushMs <= MAX_FLUSH_MS) return [];
  return [
    {
      code: 'DISK_SLOW',
      peer: name,
      sentence: `The disk of ${name} is slow`,
      detail: `A flush takes ${formatDuration(flushMs)}, and each durable write waits for one.`,
      hint: 'move "dataDir" to a faster local disk, or stop other programs that write to it',
    },
  ];
}

/** Returns the part of a round trip that the peer itself may have caused. */
function estimateOwnDelayMs({ eventLoop, flushMs = 0 }: PeerSummary): number {
  const { longestMs = 0, blockedMs = 0 } = eventLoop ?? {};
  // A peer answers no ping while the backlog of a slow disk is full.
  const diskMs = flushMs > MAX_FLUSH_MS ? flushMs : 0;
  // A link is slow after two slow round trips, so the blocked time must explain both.
  return Math.min(BLOCKS_PER_MESSAGE * longestMs, blockedMs / 2) + diskMs;
}

/** Returns the round trip of a link, if both ends find it slow and neither is the cause. */
function findSlowRttMs(a: RespondingPeer, b: RespondingPeer): number | undefined {
  const read = (from: RespondingPeer, to: RespondingPeer): number =>
    from.status.links.find(({ peer }) => peer === to.id)?.slowRttMs ?? 0;
  const rttMs = Math.min(read(a, b), read(b, a));
  const networkMs = rttMs - estimateOwnDelayMs(a.status) - estimateOwnDelayMs(b.status);
  const maxMs = a.zone === b.zone ? MAX_ZONE_RTT_MS : MAX_RTT_MS;
  return networkMs > maxMs ? rttMs : undefined;
}

/** Reports each slow link once, at the end that has more of them. */
function checkRoundTrips(peers: readonly RespondingPeer[]): SpeedProblem[] {
  const candidates = peers.filter(({ status }) => status.links.some(({ slowRttMs }) => slowRttMs));
  const ends = candidates.map((peer) => ({
    peer,
    neighbours: candidates.filter((other) => findSlowRttMs(peer, other) !== undefined),
  }));
  ends.sort((a, b) => b.neighbours.length - a.neighbours.length);
  const reported = new Set<RespondingPeer>();
  const problems: SpeedProblem[] = [];
  for (const { peer, neighbours } of ends) {
    const others = neighbours.filter((other) => !reported.has(other));
    if (others.length === 0) continue;
    reported.add(peer);
    const rttMs = Math.max(...others.map((other) => findSlowRttMs(peer, other) ?? 0));
    const links = others.length === 1 ? 'a slow link' : 'slow links';
    problems.push({
      code: 'LINK_SLOW',
      peer: peer.name,
      sentence: `${peer.name} has ${links} to ${formatList(others.map(({ name }) => name))}`,
      detail: `A round trip takes up to ${formatDuration(rttMs)}. Leader buckets, forwarded calls and writes with "acks" wait for it.`,
      hint: 'check the latency and the bandwidth between the machines; if they are far apart by design, give them different "zone" labels',
    });
  }
  return problems;
}

function checkLateHolders(peers: readonly RespondingPeer[]): SpeedProblem[] {
  const holders = new Set(peers.flatMap(({ status }) => status.lateHolders ?? []));
  return Array.from(holders, (holder) => {
    const writers = peers.filter(({ status }) => status.lateHolders?.includes(holder));
    return {
      code: 'HOLDER_OUT_OF_SYNC',
      peer: holder,
      sentence: `${holder} did not acknowledge a write within a second`,
      detail: `Writes at ${formatList(writers.map(({ name }) => name))} do not wait for it until it catches up. If the network is the cause, it can serve stale values.`,
      hint: 'check its event loop, CPU and network; if it is far away by design, give the peers different "zone" labels',
    };
  });
}

function checkThrottling({ name, status: { throttled = [] } }: RespondingPeer): SpeedProblem[] {
  return throttled.map(({ limit, token }) => ({
    code: 'CALLER_THROTTLED',
    peer: name,
    sentence: token === undefined ? `${name} throttles a caller` : `${name} throttles the token ${token}`,
    detail: `It has reached ${limit}, so its calls wait or fail with RATE_LIMITED.`,
    hint: `reduce its load, or raise ${limit} in the config of the peer`,
  }));
}
