import { getOrCreate } from '../../model/base/collections.ts';
import type { LinkId } from '../../model/base/ids.ts';
import { isCrossZone, type Link, type PendingPing } from '../../protocol/link-state.ts';
import type { Hello, Ping, Pong, ProgressReport } from '../../protocol/messages.ts';
import { getClockOffset } from '../core/clock-offset.ts';
import { countWrites, findLink, isOnDemand, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/**
 * The maximum time between two pings, as a multiple of the ping interval. Even a busy link needs pings to
 * keep its round-trip time and clock offset up to date.
 */
const MAX_PING_INTERVALS = 4;
/** An idle on-demand link is pinged this many times less often. That still keeps it open in a NAT table. */
const IDLE_PING_INTERVALS = 12;
const MIN_CHECK_INTERVAL_MS = 1_000;
/** This many response timeouts fit in `pingTimeoutMs`, which leaves time for two pings and the probes. */
const TIMEOUTS_PER_VERDICT = 4;
/** Twice the longest supported round trip. A slower pong on a busy link has waited behind other data. */
const QUEUED_PONG_MS = 2_000;
/** The minimum interval between warnings about the local clock. */
const CLOCK_WARNING_MS = 60_000;

/** What this peer had sent on a link at its last pings. */
interface PingMarks {
  /** Equals `flow.sent` while this peer has sent nothing but pongs since its last ping. */
  pingedBytes: number;
  /** The `PendingPing.writeCount` of the last ping that was answered with a pong. */
  confirmedWrites: number;
}

/** The reports that travel in pongs (see `MemberProgress`). */
export interface ProgressExchange {
  readonly wantsRelayed: boolean;
  listReports(turn: Turn, link: Link, ping: Ping): ProgressReport[];
  onReports(turn: Turn, link: Link, reports: readonly ProgressReport[], ping: PendingPing): void;
}

interface HeartbeatHooks {
  readonly progress: ProgressExchange;
  readonly onTimeout: (turn: Turn, link: Link) => void;
  /** Returns the `newHops` field of a ping (see `FirstStart`). */
  readonly getNewHops: () => number | undefined;
}

/**
 * Pings the neighbours to measure round-trip times and clock offsets, and to detect silent links. An
 * unanswered ping is repeated after the link's adaptive timeout. If the second ping also times out, the
 * neighbour becomes a suspect. The link itself is closed only after `pingTimeoutMs`. Time during which this
 * process was paused does not count towards these timeouts.
 */
export class Heartbeat {
  readonly #core: ReplicaCore;
  readonly #hooks: HeartbeatHooks;
  readonly #marks = new WeakMap<Link, PingMarks>();
  #lastPing = 0;
  #clockWarnedAt = -Infinity;

  constructor(core: ReplicaCore, hooks: HeartbeatHooks) {
    this.#core = core;
    this.#hooks = hooks;
  }

  /** Pings a link ahead of its schedule, unless a ping is pending or recent. */
  check(turn: Turn, id: LinkId): void {
    const link = this.#core.links.get(id);
    if (!link?.hello || link.closing) return;
    if (link.ping) return;
    if (turn.now - link.pingSentAt < MIN_CHECK_INTERVAL_MS) return;
    this.ping(turn, link);
  }

  /** Sends the pings that are due and handles timeouts. Returns the next wake time. */
  wake(turn: Turn): number {
    const { links, pauses } = this.#core;
    const awake = pauses.toAwakeTime(turn.now);
    let next = Infinity;
    for (const link of links.values()) {
      if (!link.hello || link.closing) continue;
      if (awake >= this.#getCloseAt(link)) {
        this.#closeSilentLink(turn, link, link.hello);
        continue;
      }
      if (link.ping && awake >= this.#getPongDeadline(link, link.ping)) {
        const wasRepeated = link.ping.repeatedAt !== undefined;
        if (wasRepeated) {
          this.#hooks.onTimeout(turn, link);
        } else {
          link.ping.repeatedAt = awake;
          this.ping(turn, link);
        }
      }
      if (turn.now >= this.#getNextPingAt(link)) this.ping(turn, link);
      next = Math.min(next, this.#getNextPingAt(link), pauses.toMonotonicTime(this.#getCloseAt(link)));
      const overdueAt = link.ping ? this.#getPongDeadline(link, link.ping) : Infinity;
      // Do not schedule another wake-up for a ping timeout that has already been reported. As a result, this
      // peer may be slow to notice if the link goes silent a second time. That happens if traffic resumes
      // while the ping stays unanswered, because incoming push messages do not reschedule the heartbeat. This
      // peer notices the second silence by the next ping at the latest.
      if (overdueAt > awake) next = Math.min(next, pauses.toMonotonicTime(overdueAt));
    }
    this.#checkClockSkew(turn);
    return next;
  }

  #closeSilentLink(turn: Turn, link: Link, { peer, name }: Hello): void {
    // A peer whose address has changed connects again, and leaves its old link half-open.
    const isReplaced = findLink(this.#core, peer) !== link;
    if (isReplaced) turn.log('debug', 'heartbeat-timeout', `an older link to ${name} is silent`, { peer });
    else turn.log('warn', 'heartbeat-timeout', `${name} has stopped responding`, { peer });
    turn.close(link, 'heartbeat timeout');
  }

  /**
   * Returns when to send the next ping. Any received message postpones the ping, so on an idle link only one
   * end sends pings.
   */
  #getNextPingAt(link: Link): number {
    const { options, pauses } = this.#core;
    const { pingSentAt, heardAt } = link;
    const intervalMs = this.isIdle(link) ? IDLE_PING_INTERVALS * options.pingMs : options.pingMs;
    const silentAt = Math.max(pingSentAt, pauses.toMonotonicTime(heardAt)) + intervalMs;
    return Math.min(silentAt, pingSentAt + MAX_PING_INTERVALS * intervalMs, this.getProbeAt(link));
  }

  /** Returns when an extra ping must measure the distance of a link, or `Infinity`. */
  getProbeAt(link: Link): number {
    if (link.ping) return Infinity;
    // No write waits for such a link by default, so its distance is not urgent.
    if (this.#core.isPartialView || isCrossZone(link)) return Infinity;
    return link.distance.probeAt;
  }

  /** Whether a link is on demand, and has answered everything that this peer has sent. Its silence is normal. */
  isIdle(link: Link): boolean {
    if (!isOnDemand(this.#core, link) || link.ping) return false;
    return link.flow.sent === this.#marks.get(link)?.pingedBytes;
  }

  /**
   * Returns an upper bound on the number of writes that an unresponsive peer may have missed, or 0 if the peer
   * is responsive. It counts the writes since the last ping that the peer answered. Writes sent before that
   * ping must have arrived, because links deliver messages in order.
   */
  countUnconfirmed(link: Link): number {
    if (!isUnresponsive(link)) return 0;
    const { confirmedWrites } = this.#getMarks(link);
    return Math.max(0, countWritesFromOthers(this.#core, link) - confirmedWrites);
  }

  #getMarks(link: Link): PingMarks {
    return getOrCreate(this.#marks, link, () => ({
      pingedBytes: 0,
      // Assume that the remote peer has all writes made before the first ping, because the two peers compare
      // their version vectors when the link opens.
      confirmedWrites: countWritesFromOthers(this.#core, link),
    }));
  }

  /** Returns when a silent link is closed, in awake time. Silence counts from one interval before the ping. */
  #getCloseAt({ ping, heardAt }: Link): number {
    if (!ping) return Infinity;
    const { pingMs, pingTimeoutMs } = this.#core.options;
    return Math.max(heardAt, ping.awakeAt - pingMs) + pingTimeoutMs;
  }

  /** Returns when a ping times out, in awake time (which excludes local pauses). */
  #getPongDeadline(link: Link, { awakeAt, repeatedAt }: PendingPing): number {
    return Math.max(link.heardAt, repeatedAt ?? awakeAt) + this.timeoutMs(link);
  }

  /** Returns the adaptive response timeout of a link. */
  timeoutMs({ rtt }: Link): number {
    return rtt.timeoutMs(this.#core.options.pingTimeoutMs / TIMEOUTS_PER_VERDICT);
  }

  /**
   * Sends a ping. A retry reuses the id of the unanswered ping, so that a late response to the first attempt
   * still yields a round-trip time.
   */
  ping(turn: Turn, link: Link): void {
    link.pingSentAt = turn.now;
    const awakeAt = this.#core.pauses.toAwakeTime(turn.now);
    const writeCount = countWritesFromOthers(this.#core, link);
    link.ping ??= {
      id: ++this.#lastPing,
      sentAt: turn.now,
      wall: turn.wall,
      awakeAt,
      repeatedAt: undefined,
      writeCount,
    };
    const newHops = this.#hooks.getNewHops();
    turn.send(link, {
      type: 'ping',
      id: link.ping.id,
      clock: turn.wall,
      ...(newHops !== undefined && { newHops }),
      ...(this.#hooks.progress.wantsRelayed && { wantsRelayed: true }),
    });
    this.#getMarks(link).pingedBytes = link.flow.sent;
  }

  onPing(turn: Turn, link: Link, message: Ping): void {
    const marks = this.#getMarks(link);
    const hasOnlyPinged = link.flow.sent === marks.pingedBytes;
    const progress = this.#hooks.progress.listReports(turn, link, message);
    turn.send(link, {
      type: 'pong',
      id: message.id,
      clock: turn.wall,
      ...(progress.length > 0 && { progress }),
    });
    if (hasOnlyPinged) marks.pingedBytes = link.flow.sent;
  }

  onPong(turn: Turn, link: Link, message: Pong): void {
    if (link.ping?.id !== message.id) return;
    if (message.progress) this.#hooks.progress.onReports(turn, link, message.progress, link.ping);
    link.rttMs = Math.max(0, turn.now - link.ping.sentAt);
    const awake = this.#core.pauses.toAwakeTime(turn.now);
    const sampleMs = Math.max(0, awake - link.ping.awakeAt);
    const wasBusy = link.busyAt > link.ping.sentAt;
    const wasFar = link.distance.isFar;
    link.rtt.addSample(sampleMs);
    link.distance.addSample(sampleMs, turn.now, wasBusy);
    if (link.distance.isFar !== wasFar) turn.emit({ kind: 'distanceChanged' });
    this.#getMarks(link).confirmedWrites = link.ping.writeCount;
    const hasQueued = link.rttMs > QUEUED_PONG_MS && wasBusy;
    link.ping = undefined;
    // A delay in one direction would look like a clock offset of half that delay.
    if (hasQueued) return;
    const remoteWall = message.clock + link.rttMs / 2;
    link.clock = { lead: remoteWall - turn.now, gap: turn.wall - turn.now };
  }

  #checkClockSkew(turn: Turn): void {
    const { maxClockDriftMs } = this.#core.options;
    const offset = getClockOffset(this.#core, turn);
    // Warn at half of the limit, before writes are rejected.
    if (Math.abs(offset) <= maxClockDriftMs / 2) return;
    if (turn.now - this.#clockWarnedAt < CLOCK_WARNING_MS) return;
    this.#clockWarnedAt = turn.now;
    const refused = Math.abs(offset) > maxClockDriftMs ? '; writes are rejected until it is corrected' : '';
    const seconds = Math.round(Math.abs(offset) / 1000);
    const direction = offset > 0 ? 'behind' : 'ahead of';
    turn.log(
      'warn',
      'clock-skew',
      `this machine's clock is ${seconds} s ${direction} the other peers' clocks${refused}`,
    );
  }
}

/**
 * Counts the writes that the local peer has made or received since it started, excluding those that arrived
 * on this link. These are the writes that the remote peer may need.
 */
function countWritesFromOthers({ counters }: ReplicaCore, { traffic }: Link): number {
  return countWrites(counters) - traffic.pushesReceived - traffic.deltasReceived;
}

/** Returns whether a ping has timed out and been repeated, and no message has arrived since. */
const isUnresponsive = ({ ping, heardAt }: Link): boolean =>
  ping?.repeatedAt !== undefined && heardAt <= ping.repeatedAt;
