import type { LinkId, PeerId } from '../../model/base/ids.ts';
import { type Rate, TokenBuckets } from '../../model/base/token-bucket.ts';
import type { Stamp } from '../../model/timestamp.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Probe, Probed } from '../../protocol/messages.ts';
import { activeLinks, type ReplicaCore, findLink } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Heartbeat } from './heartbeat.ts';

/**
 * The number of neighbours that are asked whether a suspect is alive (SWIM uses 1 to 3). If all three have a
 * link to the suspect, a single slow link cannot decide the result.
 */
const INDIRECT_PROBES = 3;
/** A partition or a flapping network makes many peers suspects at once, and each needs repeated probes. */
const PROBE_RATE: Rate = { burst: 32, perMs: 1 / 400 };
/** The initial interval between probe rounds. It doubles after each round, up to `pingTimeoutMs`. */
const FIRST_PAUSE_MS = 1_000;
/**
 * A peer that receives a probe also pings the suspect, so that it has a fresh answer for the next probe
 * round. It skips the ping if it has heard from the suspect within this time.
 */
const RECENT_MS = 1_000;
/** The maximum number of suspects tracked. When the limit is reached, the oldest suspicion is dropped. */
const MAX_SUSPICIONS = 1_024;
/**
 * How long the local peer keeps treating a remote peer as down, as a multiple of `pingTimeoutMs`. Without
 * this expiry, a peer that has recovered might never be dialled again, and its recovery would go unnoticed.
 */
const DOWN_TIMEOUTS = 4;

export interface Liveness {
  isSuspect(peer: PeerId): boolean;
  isDown(peer: PeerId): boolean;
}

/**
 * A peer that has stopped responding, or whose link closed without a goodbye. All times are in awake time,
 * which excludes local pauses (see `PauseDetector`).
 */
interface Suspicion {
  readonly peer: PeerId;
  readonly name: string;
  readonly since: number;
  /** When this peer last received a message from the suspect. */
  readonly heardAt: number;
  /** The earliest time at which the suspect can be declared down. */
  deadline: number;
  /**
   * The probe round in progress. `roundAt` is the last time that a round started, ended or was skipped
   * because of the rate limit.
   */
  round: ProbeRound | undefined;
  roundAt: number;
  /** The interval before the next round. It doubles with each round. */
  pauseMs: number;
  /**
   * The time at which the link to the suspect is closed as broken, unless a message arrives on it first. This
   * time is set once other peers report that they still hear from the suspect.
   */
  closeAt: number;
  /** Whether a dial has failed at an address of the suspect. */
  isUnreachable: boolean;
  /**
   * Set once this peer has declared the suspect down. The verdict lasts until the time `until`, or until the
   * suspect announces itself again.
   */
  down: { readonly until: number; readonly number: Stamp | undefined } | undefined;
}

/**
 * Detects failed peers using suspicion and indirect probes. It follows SWIM (Das, Gupta and Motivala, 2002),
 * but uses links instead of datagrams. The rules are in docs/internals/gossip.md#failure-detection.
 *
 * Only a neighbour that has a link to the suspect can confirm a failure. If each peer connects to only part
 * of the cluster, most neighbours have no such link. A peer that cannot reach any other peer does not report
 * failures, because it may be the one that is cut off.
 */
export class FailureDetector implements Liveness {
  readonly #core: ReplicaCore;
  readonly #heartbeat: Heartbeat;
  readonly #suspected = new Map<PeerId, Suspicion>();
  readonly #probeQuotas = new TokenBuckets<Link>(PROBE_RATE);
  #lastRound = 0;

  constructor(core: ReplicaCore, heartbeat: Heartbeat) {
    this.#core = core;
    this.#heartbeat = heartbeat;
    core.tables.register('suspicions', MAX_SUSPICIONS, () => this.#suspected.size);
  }

  /** Starts suspecting a peer, because it has not answered pings or its last link has closed. */
  suspect(turn: Turn, link: Link): void {
    const { hello, heardAt } = link;
    if (!hello) return;
    const { peer, name } = hello;
    const previous = this.#suspected.get(peer);
    // The peer has been silent since it was last suspected, so that suspicion still applies.
    if (previous && previous.since > heardAt) return;
    this.#suspected.delete(peer);
    const [oldest] = this.#suspected.keys();
    if (oldest !== undefined && this.#suspected.size >= MAX_SUSPICIONS) this.#suspected.delete(oldest);
    const since = this.#core.pauses.toAwakeTime(turn.now);
    const { pingMs, pingTimeoutMs } = this.#core.options;
    const silentSince = this.#heartbeat.isIdle(link) ? Math.max(heardAt, since - pingMs) : heardAt;
    this.#suspected.set(peer, {
      peer,
      name,
      since,
      heardAt,
      deadline: silentSince + pingTimeoutMs,
      round: undefined,
      roundAt: -Infinity,
      // The end of the first round doubles this to `FIRST_PAUSE_MS`.
      pauseMs: FIRST_PAUSE_MS / 2,
      closeAt: Infinity,
      isUnreachable: false,
      down: undefined,
    });
  }

  /** Handles a peer that has said goodbye. It is marked as down immediately, without probing. */
  onLeave(turn: Turn, link: Link): void {
    this.suspect(turn, link);
    const suspicion = this.#suspected.get(link.hello?.peer as PeerId);
    if (!suspicion) return;
    // In a partial view, most peers have not received the goodbye.
    if (this.#core.isPartialView) turn.emit({ kind: 'down', peer: suspicion.peer });
    this.#markDown(suspicion, this.#core.pauses.toAwakeTime(turn.now));
  }

  /** A `hello` shows that a peer is alive, even if there is no room for its link. */
  onHello(peer: PeerId): void {
    this.#suspected.delete(peer);
  }

  #markDown(suspicion: Suspicion, awake: number): void {
    const until = awake + DOWN_TIMEOUTS * this.#core.options.pingTimeoutMs;
    suspicion.down = { until, number: this.#core.members.get(suspicion.peer)?.number };
  }

  isSuspect(peer: PeerId): boolean {
    const suspicion = this.#suspected.get(peer);
    return suspicion !== undefined && !suspicion.down && !this.#isHeard(suspicion);
  }

  isDown(peer: PeerId): boolean {
    const { members } = this.#core;
    const down = this.#suspected.get(peer)?.down;
    // A new announcement has another number, and so ends the local verdict.
    const isDownLocally = down !== undefined && down.number === members.get(peer)?.number;
    if (!isDownLocally && !members.isDown(peer)) return false;
    // A connected peer is up, regardless of its member record. It may have just reconnected and not announced
    // itself yet.
    return !findLink(this.#core, peer);
  }

  /** Whether this peer has a suspicion or a verdict of its own. Any message or timer may change those. */
  get hasSuspicions(): boolean {
    return this.#suspected.size > 0;
  }

  #isHeard({ peer, since }: Suspicion): boolean {
    const link = findLink(this.#core, peer);
    return link !== undefined && link.heardAt >= since;
  }

  /** Responds to a probe with the time since this peer last heard from the suspect. */
  onProbe(turn: Turn, link: Link, { id, peer }: Probe): void {
    const awake = this.#core.pauses.toAwakeTime(turn.now);
    const suspectLink = findLink(this.#core, peer);
    const isSelf = peer === this.#core.self.peer;
    const isIdle = suspectLink !== undefined && this.#heartbeat.isIdle(suspectLink);
    const lastContact = isIdle ? undefined : (suspectLink ?? this.#suspected.get(peer));
    const heardAt = isSelf ? awake : lastContact?.heardAt;
    if (suspectLink && awake - suspectLink.heardAt > RECENT_MS) this.#heartbeat.ping(turn, suspectLink);
    const heardMsAgo = heardAt === undefined ? null : Math.max(0, Math.round(awake - heardAt));
    turn.send(link, { type: 'probed', id, peer, heardMsAgo });
  }

  /** Handles a probe response. A late response is ignored. */
  onProbeResponse(turn: Turn, link: Link, { id, peer, heardMsAgo }: Probed): void {
    const round = this.#suspected.get(peer)?.round;
    // The round has ended.
    if (round?.id !== id) return;
    // Each probed neighbour counts once.
    if (!round.waiting.has(link.id)) return;
    round.waiting.delete(link.id);
    round.answers++;
    if (heardMsAgo !== null) round.heardAt.push(this.#core.pauses.toAwakeTime(turn.now) - heardMsAgo);
  }

  dialFailed(url: string): void {
    const address = this.#core.addresses.get(url);
    if (address?.record.id === undefined) return;
    // A live peer may be undialable at an unverified address. A partial view has no better evidence.
    if (!address.isVerified && !this.#core.isPartialView) return;
    const suspicion = this.#suspected.get(address.record.id);
    if (suspicion) suspicion.isUnreachable = true;
  }

  /** @returns the next wake time */
  wake(turn: Turn): number {
    const { pauses } = this.#core;
    const awake = pauses.toAwakeTime(turn.now);
    let next = Infinity;
    for (const suspicion of this.#suspected.values()) {
      const { peer, down } = suspicion;
      const hasVerdictExpired = down !== undefined && down.until <= awake;
      if (this.#isHeard(suspicion) || hasVerdictExpired) {
        this.#suspected.delete(peer);
        continue;
      }
      const dueAt = down ? down.until : this.#advance(turn, suspicion, awake);
      next = Math.min(next, dueAt);
    }
    return pauses.toMonotonicTime(next);
  }

  /** Finishes or starts a probe round if that is due, and returns the awake time of the next step. */
  #advance(turn: Turn, suspicion: Suspicion, awake: number): number {
    const { peer, name, round } = suspicion;
    if (round && getRoundEnd(round) <= awake) this.#finishProbeRound(turn, suspicion, round, awake);
    if (suspicion.down) return suspicion.down.until;
    const link = findLink(this.#core, peer);
    if (link && suspicion.closeAt <= awake) {
      turn.log(
        'info',
        'link-broken',
        `the link to ${name} is silent, but other peers still reach it; redialling`,
        { peer },
      );
      turn.close(link, 'link is broken: other peers still reach the peer');
    }
    const closeAt = link ? suspicion.closeAt : Infinity;
    if (!suspicion.round) {
      const probeAt = this.#getNextProbeAt(suspicion, awake);
      if (probeAt > awake) return Math.min(probeAt, closeAt);
      suspicion.round = this.#startProbeRound(turn, peer);
      suspicion.roundAt = awake;
    }
    // There is still no round if the probe quotas are used up.
    const nextStepAt = suspicion.round ? getRoundEnd(suspicion.round) : awake + FIRST_PAUSE_MS;
    return Math.min(nextStepAt, closeAt);
  }

  /**
   * Sends probes to a few neighbours that are not suspects themselves.
   * @returns `undefined` if the probe quotas of all those neighbours are used up. The quotas keep a flapping
   *   suspect from making this peer flood its neighbours with probes.
   */
  #startProbeRound(turn: Turn, peer: PeerId): ProbeRound | undefined {
    const { pauses, random } = this.#core;
    const id = ++this.#lastRound;
    const witnesses = activeLinks(this.#core).filter(
      ({ hello }) => hello && hello.peer !== peer && !this.#suspected.has(hello.peer),
    );
    random.shuffle(witnesses);
    const waiting = new Set<LinkId>();
    for (const link of witnesses) {
      if (waiting.size === INDIRECT_PROBES) break;
      if (!this.#probeQuotas.get(link).trySpend(turn.now)) continue;
      waiting.add(link.id);
      turn.send(link, { type: 'probe', id, peer });
    }
    if (witnesses.length > 0 && waiting.size === 0) return undefined;
    return { id, askedAt: pauses.toAwakeTime(turn.now), waiting, answers: 0, heardAt: [] };
  }

  /**
   * Returns when to start the next probe round. One round is always scheduled at `suspicion.deadline`,
   * because only a round that starts after that deadline can declare the suspect down.
   */
  #getNextProbeAt(suspicion: Suspicion, awake: number): number {
    const { roundAt, pauseMs, deadline } = suspicion;
    const afterPause = roundAt + pauseMs;
    if (awake < deadline) return Math.min(afterPause, deadline);
    // If the next round can declare the suspect down, it follows after the shortest pause.
    const canDeclareDown = this.#isExpired(suspicion, awake);
    return canDeclareDown ? roundAt + FIRST_PAUSE_MS : afterPause;
  }

  #finishProbeRound(turn: Turn, suspicion: Suspicion, round: ProbeRound, awake: number): void {
    const { pingMs, pingTimeoutMs } = this.#core.options;
    suspicion.round = undefined;
    suspicion.roundAt = awake;
    suspicion.pauseMs = Math.min(2 * suspicion.pauseMs, pingTimeoutMs);
    // A live peer sends a message on each link at least once per ping interval. A neighbour that has received
    // nothing for two intervals therefore counts as no longer hearing from the suspect.
    const result = evaluateRound(round, awake - 2 * pingMs);
    if (result.kind === 'heard' || result.kind === 'split') {
      suspicion.deadline = Math.max(suspicion.deadline, awake + pingMs);
    }
    if (result.kind === 'heard') this.#scheduleLinkClose(suspicion, result.heardAt, awake);
    if (this.#isExpired(suspicion, round.askedAt)) this.#declareDown(turn, suspicion, result, awake);
  }

  /**
   * If another peer heard from the suspect after this peer's ping timed out, then the link has failed, not
   * the suspect. In that case, this method schedules the link to be closed.
   */
  #scheduleLinkClose(suspicion: Suspicion, heardAt: number, awake: number): void {
    const link = findLink(this.#core, suspicion.peer);
    // Only an unanswered ping shows that the link is silent.
    if (!link?.ping) return;
    // Do not postpone a close that is already scheduled.
    if (suspicion.closeAt < Infinity) return;
    const timeoutMs = this.#heartbeat.timeoutMs(link);
    const timedOutAt = Math.max(link.ping.awakeAt, link.heardAt) + timeoutMs;
    if (heardAt > timedOutAt) suspicion.closeAt = awake + timeoutMs;
  }

  /**
   * Returns whether the suspect's deadline has passed, this peer has no link to the suspect, and all its
   * known addresses are unreachable.
   */
  #isExpired({ peer, deadline }: Suspicion, awake: number): boolean {
    if (awake < deadline) return false;
    if (findLink(this.#core, peer)) return false;
    // A dial that hangs or never starts delays the verdict by one timeout at most.
    if (awake >= deadline + this.#core.options.pingTimeoutMs) return true;
    for (const { record, failures, dialing } of this.#core.addresses.active()) {
      if (record.id !== peer) continue;
      // The suspect may still answer at this address.
      if (dialing || failures === 0) return false;
    }
    return true;
  }

  #declareDown(turn: Turn, suspicion: Suspicion, result: ProbeResult, awake: number): void {
    const { members } = this.#core;
    const { peer, name, heardAt, isUnreachable } = suspicion;
    const witnesses = result.kind === 'silent' ? result.witnesses : 0;
    // A failed dial decides only if the neighbours respond, but know nothing about the suspect.
    const isConfirmedByDial = result.kind === 'unknown' && isUnreachable;
    const isConfirmed = witnesses > 0 || isConfirmedByDial;
    const wasKnown = members.isDown(peer);
    if (isConfirmed) turn.emit({ kind: 'down', peer });
    this.#markDown(suspicion, awake);
    const message = `${name} is down: silent for ${Math.round((awake - heardAt) / 1000)} s`;
    const fields = { peer, witnesses };
    // If other peers have already detected and logged this failure, log it only at `debug` level. The failure
    // may be old enough that those peers no longer remember the suspect.
    if (wasKnown) {
      turn.log('debug', 'peer-down', `${message}; already reported by other peers`, fields);
    } else if (isConfirmed) {
      // The `down` event has just marked the peer's member record, if it has one.
      const isMember = members.isDown(peer);
      const why = describeConfirmation(witnesses);
      turn.log(isMember ? 'warn' : 'info', 'peer-down', `${message}, ${why}`, fields);
    } else if (result.kind === 'unanswered') {
      turn.log('info', 'peer-down', `${message}, and no neighbour is available to confirm it`, fields);
    } else {
      turn.log(
        'debug',
        'peer-unreachable',
        `${message}, and no responding neighbour has a link to it`,
        fields,
      );
    }
  }
}

const describeConfirmation = (witnesses: number): string =>
  witnesses > 0 ? 'confirmed by its other neighbours' : 'its address is unreachable';

/** Probe responses that arrive later than this are ignored. */
const PROBE_TIMEOUT_MS = 2_000;

/** One round of indirect probes about a suspect. All times are in awake time, which excludes local pauses. */
export interface ProbeRound {
  readonly id: number;
  readonly askedAt: number;
  readonly waiting: Set<LinkId>;
  /** The number of responses, including those from neighbours that have no information about the suspect. */
  answers: number;
  /**
   * When each responder last heard from the suspect. Only responders with a current or recent link to the
   * suspect are included.
   */
  readonly heardAt: number[];
}

/** Returns when a round ends: as soon as all probed neighbours have responded, or else at the timeout. */
const getRoundEnd = ({ waiting, askedAt }: ProbeRound): number =>
  waiting.size === 0 ? askedAt : askedAt + PROBE_TIMEOUT_MS;

/**
 * The result of a probe round:
 * - `heard`: the neighbours still hear from the suspect, most recently at `heardAt`.
 * - `silent`: the neighbours no longer hear from the suspect.
 * - `split`: the neighbours disagree.
 * - `unknown`: no responder has any information about the suspect.
 * - `unanswered`: no neighbour responded.
 */
export type ProbeResult =
  | { readonly kind: 'heard'; readonly heardAt: number }
  | { readonly kind: 'silent'; readonly witnesses: number }
  | { readonly kind: 'split' | 'unknown' | 'unanswered' };

/**
 * Evaluates a probe round by its median response. With an even number of responses, the two middle responses
 * must agree.
 * @param since a response counts as "heard" if the responder got a message from the suspect after this time
 */
export function evaluateRound({ heardAt, answers }: ProbeRound, since: number): ProbeResult {
  const times = [...heardAt].sort((a, b) => a - b);
  const middle = (times.length - 1) / 2;
  const lower = times[Math.floor(middle)];
  const upper = times[Math.ceil(middle)];
  if (lower === undefined || upper === undefined) return { kind: answers > 0 ? 'unknown' : 'unanswered' };
  if (lower > since) return { kind: 'heard', heardAt: lower };
  return upper > since ? { kind: 'split' } : { kind: 'silent', witnesses: times.length };
}
