import type { BucketName, LinkId, PeerId, PeerSessionId } from '../model/base/ids.ts';
import type { CopyState } from '../model/placement/copy-state.ts';
import type { VersionVector } from '../model/vector/version-vector.ts';
import { PUSH_WINDOW_BYTES } from './limits.ts';
import { LinkDistance } from './link-distance.ts';
import type { Hello } from './messages.ts';
import type { PeerIdentity } from './authenticated-peer-identity.ts';
import { LinkPatches } from './vector-patches.ts';

/**
 * The state of one connection to another peer, as far as several components use it. A component keeps its
 * private state of a link in a `WeakMap`.
 */
export interface Link {
  readonly id: LinkId;
  readonly direction: 'in' | 'out';
  /** The dialled URL. Absent for incoming links. */
  readonly url: string | undefined;
  /** The remote network address, for logs. */
  readonly remote: string;
  readonly openedAt: number;
  /** The authenticated identity of the remote peer. Present only in a secure cluster. */
  identity: PeerIdentity | undefined;
  /** The remote peer's `hello`, once it has arrived. */
  hello: Hello | undefined;
  /**
   * The address that the remote peer states as its own. Unlike `hello.url`, it is never inferred from the
   * source of the connection, and never a loopback address of another machine.
   */
  advertisedUrl: string | null;
  /** Whether the remote peer hears from each peer that this peer cannot dial (see `UnlinkedProbes`). */
  readonly hears: Map<PeerId, boolean>;
  /** The peers that the remote peer reaches, with their hops. Absent unless it sends them (see `RouteExchange`). */
  routes: Map<PeerId, number> | undefined;
  /** The local zone that this peer's `hello` has announced. */
  zone: string | undefined;
  /** Whether the link was dialled outside the partial view, to reach a leader, a voter or a holder. */
  isOnDemand: boolean;
  /** When a forwarded call or its reply last used the link. */
  calledAt: number;
  /** Whether the link is closed or closing. If so, nothing more is sent or handled. */
  closing: boolean;
  /**
   * When the last bytes arrived, on a clock that stops while the process is paused (see `PauseDetector`).
   */
  heardAt: number;
  /** When a slow message last made progress. Any response that this peer awaits may be behind that message. */
  receivingAt: number;
  /** When either end last sent an `ack`, which shows that data is moving and may delay small messages. */
  busyAt: number;
  /** When the last ping was sent. */
  pingSentAt: number;
  ping: PendingPing | undefined;
  /** The `newHops` of the remote peer's last ping. It is set while that peer is new. */
  newHops: number | undefined;
  rttMs: number | null;
  readonly rtt: RttEstimator;
  readonly distance: LinkDistance;
  /**
   * The last clock measurement, in milliseconds. Both values are relative to the local monotonic clock, which
   * cannot jump. `lead` is the remote wall clock minus the local monotonic clock. `gap` is the local wall
   * clock minus the local monotonic clock, at the same moment.
   */
  clock: { readonly lead: number; readonly gap: number };
  readonly flow: FlowControl;
  readonly traffic: LinkTraffic;
  /** The versions that the remote peer is known to have, per bucket. */
  readonly vectors: Map<BucketName, VersionVector>;
  /** The large values that this peer has recently requested on this link. */
  requestedValues: RequestedValues[];
  /** The state for sending version vectors as patches. */
  readonly patches: LinkPatches;
  /** The buckets for which `vectors` holds the remote peer's whole version vector. */
  readonly completeVectors: Set<BucketName>;
  /** The code with which either side closed the link. */
  goodbye: string | undefined;
  /** For each bucket that is out of sync, the local wall-clock time when the difference was first seen. */
  readonly differsSince: Map<BucketName, number>;
  /** The buckets that this peer has announced on this link, each with the announced state of its copy. */
  readonly announced: Map<BucketName, CopyState>;
  /** The buckets that the remote peer has announced, including those that this peer does not hold. */
  readonly remoteBuckets: Map<BucketName, { readonly policy: string; readonly copy: CopyState }>;
  /** The buckets that this link replicates, each with the state of the remote peer's copy. */
  readonly shared: Map<BucketName, CopyState>;
  /**
   * The buckets that both ends hold but cannot replicate, each with the reason. An operator must fix them.
   */
  readonly refused: Map<BucketName, string>;
  /**
   * The cluster size that the remote peer last reported, or 0 if the remote peer does not use a partial view.
   */
  partialViewPeers: number;
}

interface RequestedValues {
  readonly bucket: BucketName;
  readonly dots: VersionVector;
  readonly askedAt: number;
}

/** A ping that awaits its pong. */
export interface PendingPing {
  readonly id: number;
  readonly sentAt: number;
  /** When the ping was first sent, on the wall clock. */
  readonly wall: number;
  /** When the ping was first sent, on a clock that stops while the process is paused. */
  readonly awakeAt: number;
  /** When the ping was sent again after a timeout. */
  repeatedAt: number | undefined;
  /** The result of `countWritesFromOthers` when the ping was first sent. */
  readonly writeCount: number;
}

/** The send window of a link. See `ack` in docs/internals/protocol.md. */
interface FlowControl {
  sent: number;
  acknowledged: number;
  /** How many bytes of control messages may still be sent while the send window is full. */
  readonly controlCredit: { small: number; large: number };
  /**
   * Whether push messages were skipped because the send window was full. If so, a digest is sent once the
   * window has room again, so that the remote peer can catch up.
   */
  lagging: boolean;
}

/** Whether the remote peer may never have caught up. Its first ping shows that, and precedes its first pong. */
export const mayBeNew = ({ newHops, rttMs }: Link): boolean => newHops !== undefined || rttMs === null;

/** Whether the link's send window has space for another push message. */
export const canPush = ({ flow }: Link): boolean => flow.sent - flow.acknowledged < PUSH_WINDOW_BYTES;

/** Small and large control messages each get `share` of a full link, in bursts of about `creditBytes`. */
const CONTROL_BUDGET = { share: 1 / 4, creditBytes: 2 ** 20, smallMessageBytes: 2 ** 16 };

/** Returns whether a control message may be sent now. On a full link, it spends credit for that message. */
export function tryAdmitControl(link: Link, bytes: number): boolean {
  if (canPush(link)) return true;
  const { controlCredit } = link.flow;
  const size = bytes <= CONTROL_BUDGET.smallMessageBytes ? 'small' : 'large';
  if (controlCredit[size] <= 0) return false;
  // A message may overdraw the credit. Otherwise a steady flow of smaller ones could starve it.
  controlCredit[size] -= bytes;
  return true;
}

/** Applies an `ack`, which frees a part of the send window and earns credit for control messages. */
export function applyAck({ flow }: Link, totalBytes: number): void {
  // A peer can neither acknowledge bytes that were never sent, nor take an acknowledgement back.
  const freedBytes = Math.min(totalBytes, flow.sent) - flow.acknowledged;
  if (freedBytes <= 0) return;
  flow.acknowledged += freedBytes;
  const earnedBytes = Math.floor(CONTROL_BUDGET.share * freedBytes);
  for (const size of ['small', 'large'] as const) {
    flow.controlCredit[size] = Math.min(flow.controlCredit[size] + earnedBytes, CONTROL_BUDGET.creditBytes);
  }
}

/** Returns the time from which the timeout of a request counts (rule "slow is not dead"). */
export const getProgressAt = ({ receivingAt }: Link, requestedAt: number): number =>
  Math.max(requestedAt, receivingAt);

/** A peer does not close a link to make room for this long after a call has used it. */
export const CALL_PROTECTION_MS = 60_000;

export const hasCarriedCall = ({ calledAt }: Link): boolean => calledAt > -Infinity;

/**
 * Whether the link was refused for lack of room, or closed by a peer that had seen no recent call on it. The recent
 * calls that got no reply were then never executed, so they are safe to send again, as after HTTP/2's GOAWAY.
 */
export const isClosedAsUnused = ({ goodbye }: Link): boolean =>
  goodbye === 'SURPLUS' || goodbye === 'DUPLICATE' || goodbye === 'OVERLOADED';

/** Whether both ends have announced a zone, and the zones differ. Both ends get the same result. */
export const isCrossZone = ({ zone, hello }: Link): boolean =>
  zone !== undefined && hello?.zone !== undefined && zone !== hello.zone;

/** The number of writes sent and received on a link, counted separately for push messages and deltas. */
interface LinkTraffic {
  pushesSent: number;
  pushesReceived: number;
  deltasSent: number;
  deltasReceived: number;
  /** Completed digest comparisons on this link. */
  rounds: number;
}

export function openLink(
  id: LinkId,
  direction: 'in' | 'out',
  remote: string,
  url: string | undefined,
  now: number,
  awake = now,
): Link {
  return {
    id,
    direction,
    url,
    remote,
    openedAt: now,
    identity: undefined,
    hello: undefined,
    advertisedUrl: null,
    hears: new Map(),
    routes: undefined,
    zone: undefined,
    isOnDemand: false,
    calledAt: -Infinity,
    closing: false,
    heardAt: awake,
    receivingAt: -Infinity,
    busyAt: -Infinity,
    pingSentAt: 0,
    ping: undefined,
    newHops: undefined,
    rttMs: null,
    rtt: new RttEstimator(),
    distance: new LinkDistance(),
    clock: { lead: 0, gap: NaN },
    flow: {
      sent: 0,
      acknowledged: 0,
      controlCredit: { small: CONTROL_BUDGET.creditBytes, large: CONTROL_BUDGET.creditBytes },
      lagging: false,
    },
    traffic: { pushesSent: 0, pushesReceived: 0, deltasSent: 0, deltasReceived: 0, rounds: 0 },
    vectors: new Map(),
    requestedValues: [],
    patches: new LinkPatches(),
    completeVectors: new Set(),
    goodbye: undefined,
    differsSince: new Map(),
    announced: new Map(),
    remoteBuckets: new Map(),
    shared: new Map(),
    refused: new Map(),
    partialViewPeers: 0,
  };
}

/**
 * Two dials count as simultaneous if they start at most this far apart. The value equals the maximum duration
 * of a handshake.
 */
const SAME_TIME_MS = 5_000;

/**
 * Returns the duplicate links to close after `link` has completed its handshake. `others` are the existing
 * links to the same peer. One link always stays, regardless of the order in which the peers see the handshakes complete.
 * - Links to a previous process of the remote peer are closed.
 * - If both peers dialled at about the same time, the peer with the lower id closes the link whose `hello` it
 *   receives last. It has executed no call from that link, and a link that is in use never closes. The other peer
 *   may see the opposite order, so it closes none.
 * - If they dialled at different times, the newer link is kept. A peer dials only when it has no link, so the
 *   older link must be half-open.
 * - If both links are outgoing, the older link is kept. If both are incoming, the remote peer closes one of
 *   them.
 */
export function findDuplicateLinks(link: Link, others: readonly Link[], self: PeerId): Link[] {
  const hello = link.hello;
  if (!hello) return [];
  const losers: Link[] = [];
  for (const existing of others) {
    // The two links lead to different processes of the remote peer. Keep the link that was opened later. The
    // order of the `hello` messages is unreliable, because the old process's `hello` may arrive last.
    if (existing.hello?.session !== hello.session) {
      losers.push(existing.openedAt > link.openedAt ? link : existing);
    } else if (existing.direction !== link.direction) {
      const isLater = link.openedAt - existing.openedAt > SAME_TIME_MS;
      if (isLater) losers.push(existing);
      else if (self < hello.peer) losers.push(link);
    } else if (link.direction === 'out') {
      losers.push(link);
    }
  }
  return losers;
}

/**
 * Picks the link to use for gossip when there are several links to one peer. It picks the newest link,
 * because the older links may be half-open.
 */
export const findNewestLink = (links: readonly Link[]): Link | undefined =>
  links.length > 0 ? links.reduce(pickNewerLink) : undefined;

/** Returns `b` if both links were opened at the same time. */
export const pickNewerLink = (a: Link, b: Link): Link => (a.openedAt > b.openedAt ? a : b);

export interface LocalIdentity {
  readonly peer: PeerId;
  readonly session: PeerSessionId;
  readonly cluster: string;
  readonly protocol: readonly [min: number, max: number];
}

export type HelloCheck =
  { accept: true } | { accept: false; self: boolean; code: string; reason: string; hint?: string };

/** Decides whether to accept the peer that sent this `hello`. */
export function checkHello(hello: Hello, self: LocalIdentity): HelloCheck {
  const refuse = (code: string, reason: string): HelloCheck => ({ accept: false, self: false, code, reason });
  const [min, max] = hello.protocol;
  const [ownMin, ownMax] = self.protocol;
  if (max < ownMin || min > ownMax) {
    const theirs = `${min} to ${max}`;
    return refuse(
      'PROTOCOL_MISMATCH',
      `the remote peer supports protocol ${theirs}, but this peer supports ${ownMin} to ${ownMax}`,
    );
  }
  if (hello.cluster !== self.cluster) {
    return refuse(
      'CLUSTER_MISMATCH',
      `the remote peer is in cluster '${hello.cluster}', but this peer is in '${self.cluster}'`,
    );
  }
  if (hello.peer !== self.peer) return { accept: true };
  if (hello.session === self.session) {
    return { accept: false, self: true, code: 'PEER_REFUSED', reason: "this is the peer's own address" };
  }
  return refuse(
    'PEER_REFUSED',
    'another process has the same peer id, because one data directory is a copy of the other',
  );
}

/** The timeout before the first sample (RFC 6298, 5.7). */
const INITIAL_TIMEOUT_MS = 3_000;
/**
 * The minimum response timeout (RFC 6298, 2.4). Even a healthy process can be too busy to respond for this
 * long.
 */
const MIN_TIMEOUT_MS = 1_000;
/** The constants alpha, beta and K of RFC 6298, 2.3. */
const MEAN_GAIN = 1 / 8;
const DEVIATION_GAIN = 1 / 4;
const TIMEOUT_DEVIATIONS = 4;

/** Estimates the round-trip time of one link and derives a response timeout from it, as in RFC 6298. */
class RttEstimator {
  #mean = 0;
  #deviation = 0;
  #isMeasured = false;
  #lastMs = Infinity;
  /** The shorter of the last two round trips, so that a single pause does not count. 0 until measured. */
  recentMinMs = 0;
  /** Like `recentMinMs`, but 0 until there are two round trips. The first one competes with the handshake. */
  confirmedMs = 0;

  /** @param ms a round-trip time, measured while this process was not paused */
  addSample(ms: number): void {
    this.recentMinMs = Math.min(ms, this.#lastMs);
    this.#lastMs = ms;
    if (this.#isMeasured) {
      this.confirmedMs = this.recentMinMs;
      const error = ms - this.#mean;
      this.#deviation += DEVIATION_GAIN * (Math.abs(error) - this.#deviation);
      this.#mean += MEAN_GAIN * error;
    } else {
      this.#isMeasured = true;
      this.#mean = ms;
      this.#deviation = ms / 2;
    }
  }

  /** Returns the response timeout in milliseconds, at most `maxMs`. */
  timeoutMs(maxMs: number): number {
    const needed = this.#isMeasured
      ? Math.max(MIN_TIMEOUT_MS, this.#mean + TIMEOUT_DEVIATIONS * this.#deviation)
      : INITIAL_TIMEOUT_MS;
    return Math.min(needed, maxMs);
  }
}
