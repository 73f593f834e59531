import type { Link, PendingPing } from '../../protocol/link.js';
import type { Ping, Pong } from '../../protocol/messages.js';
import { getClockOffset, CLOCK_JUMP_MS } from '../core/clock-offset.js';
import { activeLinks, type ReplicaCore } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import { countWritesFromOthers } from '../sync/remote-vectors.js';

/** Who is heard all the time is pinged all the same after so many times `pingMs`: for the round trip, and its clock. */
const MEASURED_EVERY = 4;
/** The own clock is complained about once in this time, milliseconds. */
const CLOCK_WARNING_MS = 60_000;

/**
 * Pings: round trips, clocks compared, and links whose other side has fallen silent. A ping that goes unanswered for as
 * long as round trips on its link ever take is sent again, and when that is in vain too the silence is told: a suspicion,
 * no more. Only after `pingTimeoutMs` is the link closed. Time that we slept through ourselves does not count.
 */
export class Heartbeat {
  readonly #core: ReplicaCore;
  readonly #onTimeout: (turn: Turn, link: Link) => void;
  #lastPing = 0;
  /** From our monotonic clock to our wall clock. */
  #gap = 0;
  #clockWarnedAt = -Infinity;

  constructor(core: ReplicaCore, onTimeout: (turn: Turn, link: Link) => void) {
    this.#core = core;
    this.#onTimeout = onTimeout;
  }

  /** What was measured before our clock was set, or we slept, proves nothing: all are measured anew. @returns whether that was so */
  detectClockJump(turn: Turn): boolean {
    const gap = turn.wall - turn.now;
    const hasJumped = Math.abs(gap - this.#gap) >= CLOCK_JUMP_MS;
    this.#gap = gap;
    if (hasJumped) for (const link of activeLinks(this.#core)) this.ping(turn, link);
    return hasJumped;
  }

  /** @returns when there is more to do */
  wake(turn: Turn): number {
    const { options, links, pauses } = this.#core;
    const awake = pauses.toAwakeTime(turn.now);
    let next = Infinity;
    for (const link of links.values()) {
      if (!link.hello || link.closing) continue;
      if (awake - link.heardAt >= options.pingTimeoutMs) {
        turn.log('warn', 'heartbeat-timeout', `${link.hello.name} has fallen silent`, {
          peer: link.hello.peer,
        });
        turn.close(link, 'silent');
        continue;
      }
      if (link.ping && awake >= this.#getPongDeadline(link, link.ping)) {
        if (link.ping.repeatedAt !== undefined) this.#onTimeout(turn, link);
        else {
          link.ping.repeatedAt = awake;
          this.ping(turn, link);
        }
      }
      if (turn.now >= this.#getNextPingAt(link)) this.ping(turn, link);
      next = Math.min(
        next,
        this.#getNextPingAt(link),
        pauses.toMonotonicTime(link.heardAt + options.pingTimeoutMs),
      );
      const overdueAt = link.ping ? this.#getPongDeadline(link, link.ping) : Infinity;
      // Of a silence that was told there is nothing new to tell. What comes after all may leave this ping unanswered:
      // pushes do not have us look at all links again, and so the next silence is told by the next ping at the latest.
      if (overdueAt > awake) next = Math.min(next, pauses.toMonotonicTime(overdueAt));
    }
    this.#checkClockSkew(turn);
    return next;
  }

  /** Whoever has been heard since the last ping lives: of two sides that have nothing else to say one pings. */
  #getNextPingAt({ pingSentAt, heardAt }: Link): number {
    const { options, pauses } = this.#core;
    const silentAt = Math.max(pingSentAt, pauses.toMonotonicTime(heardAt)) + options.pingMs;
    return Math.min(silentAt, pingSentAt + MEASURED_EVERY * options.pingMs);
  }

  /** When, by the clock of our waking hours, the answer to a ping is late. */
  #getPongDeadline(link: Link, { awakeAt, repeatedAt }: PendingPing): number {
    return Math.max(link.heardAt, repeatedAt ?? awakeAt) + this.timeoutMs(link);
  }

  /** How long the other side of this link may take to answer, milliseconds. */
  timeoutMs({ rtt }: Link): number {
    // So that both tries and the questions to others fit in before the link is given up.
    return rtt.timeoutMs(this.#core.options.pingTimeoutMs / 4);
  }

  /** A ping that is still unanswered is sent again under its id: on a slow link the first answer tells the round trip. */
  ping(turn: Turn, link: Link): void {
    link.pingSentAt = turn.now;
    const awakeAt = this.#core.pauses.toAwakeTime(turn.now);
    const writeCount = countWritesFromOthers(this.#core, link);
    // What it is to have is compared when a link begins.
    link.confirmedWrites ??= writeCount;
    link.ping ??= { id: ++this.#lastPing, sentAt: turn.now, awakeAt, repeatedAt: undefined, writeCount };
    turn.send(link, { type: 'ping', id: link.ping.id, clock: turn.wall });
  }

  onPing(turn: Turn, link: Link, message: Ping): void {
    turn.send(link, { type: 'pong', id: message.id, clock: turn.wall });
  }

  onPong(turn: Turn, link: Link, message: Pong): void {
    if (link.ping?.id !== message.id) return;
    link.rttMs = Math.max(0, turn.now - link.ping.sentAt);
    link.rtt.addSample(Math.max(0, this.#core.pauses.toAwakeTime(turn.now) - link.ping.awakeAt));
    link.confirmedWrites = link.ping.writeCount;
    link.ping = undefined;
    link.clock = { lead: message.clock + link.rttMs / 2 - turn.now, gap: turn.wall - turn.now };
  }

  #checkClockSkew(turn: Turn): void {
    const { maxClockDriftMs } = this.#core.options;
    const offset = getClockOffset(this.#core, turn);
    if (Math.abs(offset) <= maxClockDriftMs / 2 || turn.now - this.#clockWarnedAt < CLOCK_WARNING_MS) return;
    this.#clockWarnedAt = turn.now;
    const refused = Math.abs(offset) > maxClockDriftMs ? '; writes are refused until it is set right' : '';
    const seconds = Math.round(Math.abs(offset) / 1000);
    const way = offset > 0 ? 'behind' : 'ahead of';
    turn.log('warn', 'clock-skew', `this machine's clock is ${seconds} s ${way} the other peers'${refused}`);
  }
}
