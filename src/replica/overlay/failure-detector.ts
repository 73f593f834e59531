import type { LinkId, PeerId } from '../../model/base/ids.js';
import type { Stamp } from '../../model/timestamp.js';
import type { Link } from '../../protocol/link.js';
import type { Probe, Probed } from '../../protocol/messages.js';
import { activeLinks, type ReplicaCore, findLink } from '../core/shared-state.js';
import { trySpend } from '../core/rate-limits.js';
import type { Turn } from '../core/turn-context.js';
import type { Heartbeat } from './heartbeat.js';

/**
 * Neighbours that are asked about a peer (SWIM takes 1 to 3). Of three that know it a slow or lying one decides nothing. In
 * a crowd often only one of them has a link to it, and its word counts: a lie then delays a verdict, has a silent link
 * dialled anew, or makes a peer say that it is not down.
 */
const INDIRECT_PROBES = 3;
/** The first pause between two questions about a peer, milliseconds; they grow up to `pingTimeoutMs`. */
const FIRST_PAUSE_MS = 1_000;
/** Who is asked pings the peer unless it has heard from it this lately, milliseconds: it knows more the next time. */
const RECENT_MS = 1_000;
/** Suspicions at a time: beyond, the oldest is forgotten. */
const MAX_SUSPICIONS = 1_024;
/** We alone hold a peer for down for so many times `pingTimeoutMs`: who is not dialled any more cannot prove that it is back. */
const DOWN_TIMEOUTS = 4;

/** What is known of whether a peer lives. */
export interface Liveness {
  isSuspect(peer: PeerId): boolean;
  isDown(peer: PeerId): boolean;
}

/** A peer that has fallen silent, or whose link ended without its saying so. Times are those of our waking hours. */
interface Suspicion {
  readonly peer: PeerId;
  readonly name: string;
  readonly since: number;
  /** When we last heard it. */
  readonly heardAt: number;
  /** Not before then is it called down. */
  deadline: number;
  /** Neighbours are being asked; or when that was over, or they had been asked enough of late about whomever. */
  round: ProbeRound | undefined;
  roundAt: number;
  /** How long the next pause is: it doubles with each round. */
  pauseMs: number;
  /** Others hear it: a link of ours that is still silent then is broken. */
  closeAt: number;
  /** Nothing answers a dial where our dials have found it before. */
  isGone: boolean;
  /** It is down: for us until then, or until it announces itself again. */
  down: { readonly until: number; readonly number: Stamp | undefined } | undefined;
}

/**
 * Detects failed peers with suspicion and indirect probes, after SWIM (Das, Gupta and Motivala, 2002), over
 * links instead of datagrams. docs/internals/protocol.md#suspicions has the rules.
 *
 * A neighbour without a link to the suspect confirms nothing: in a partial view most have none. A peer that
 * reaches no other peer does not report failures, because it may itself be partitioned.
 */
export class FailureDetector implements Liveness {
  readonly #core: ReplicaCore;
  readonly #heartbeat: Heartbeat;
  readonly #suspected = new Map<PeerId, Suspicion>();
  #lastRound = 0;

  constructor(core: ReplicaCore, heartbeat: Heartbeat) {
    this.#core = core;
    this.#heartbeat = heartbeat;
    core.tables.register('suspicions', MAX_SUSPICIONS, () => this.#suspected.size);
  }

  /** Its pings go unanswered, or its last link has ended. */
  suspect(turn: Turn, { hello, heardAt }: Link): void {
    if (!hello) return;
    const { peer, name } = hello;
    const former = this.#suspected.get(peer);
    if (former && former.since > heardAt) return;
    this.#suspected.delete(peer);
    const [oldest] = this.#suspected.keys();
    if (oldest !== undefined && this.#suspected.size >= MAX_SUSPICIONS) this.#suspected.delete(oldest);
    const since = this.#core.pauses.toAwakeTime(turn.now);
    this.#suspected.set(peer, {
      peer,
      name,
      since,
      heardAt,
      deadline: heardAt + this.#core.options.pingTimeoutMs,
      round: undefined,
      roundAt: -Infinity,
      pauseMs: FIRST_PAUSE_MS / 2,
      closeAt: Infinity,
      isGone: false,
      down: undefined,
    });
  }

  /** It has said goodbye: nobody has to find out that it is gone. */
  onLeave(turn: Turn, link: Link): void {
    this.suspect(turn, link);
    const suspicion = this.#suspected.get(link.hello?.peer as PeerId);
    if (suspicion) this.#markDown(suspicion, this.#core.pauses.toAwakeTime(turn.now));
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
    // Whoever has just come back may not have told the others yet.
    if (findLink(this.#core, peer)) return false;
    const { members } = this.#core;
    const down = this.#suspected.get(peer)?.down;
    const isForUs = down !== undefined && down.number === members.get(peer)?.number;
    return isForUs || members.isDown(peer);
  }

  #isHeard({ peer, since }: Suspicion): boolean {
    return (findLink(this.#core, peer)?.heardAt ?? -Infinity) >= since;
  }

  /** A neighbour asks whether we hear a peer. */
  probe(turn: Turn, link: Link, { id, peer }: Probe): void {
    const awake = this.#core.pauses.toAwakeTime(turn.now);
    const other = findLink(this.#core, peer);
    const isSelf = peer === this.#core.self.peer;
    const heardAt = isSelf ? awake : (other?.heardAt ?? this.#suspected.get(peer)?.heardAt);
    if (other && awake - other.heardAt > RECENT_MS) this.#heartbeat.ping(turn, other);
    const heardMsAgo = heardAt === undefined ? null : Math.max(0, Math.round(awake - heardAt));
    turn.send(link, { type: 'probed', id, peer, heardMsAgo });
  }

  /** It answers, perhaps so late that it does not count any more. */
  probed(turn: Turn, link: Link, { id, peer, heardMsAgo }: Probed): 'unasked' | undefined {
    if (link.pendingProbes === 0) return 'unasked';
    link.pendingProbes--;
    const round = this.#suspected.get(peer)?.round;
    if (round?.id !== id || !round.waiting.delete(link.id)) return undefined;
    round.answers++;
    if (heardMsAgo !== null) round.heardAt.push(this.#core.pauses.toAwakeTime(turn.now) - heardMsAgo);
    return undefined;
  }

  /** Nothing answers at an address. */
  dialFailed(url: string): void {
    const known = this.#core.addresses.get(url);
    const peer = known?.isVerified === true ? known.record.id : undefined;
    const suspicion = peer === undefined ? undefined : this.#suspected.get(peer);
    if (suspicion) suspicion.isGone = true;
  }

  /** @returns when there is more to do */
  wake(turn: Turn): number {
    const { pauses } = this.#core;
    const awake = pauses.toAwakeTime(turn.now);
    let next = Infinity;
    for (const suspicion of this.#suspected.values()) {
      const { peer, down } = suspicion;
      const isOver = this.#isHeard(suspicion) || (down && down.until <= awake);
      if (isOver) this.#suspected.delete(peer);
      else next = Math.min(next, down?.until ?? this.#advance(turn, suspicion, awake));
    }
    return pauses.toMonotonicTime(next);
  }

  #advance(turn: Turn, suspicion: Suspicion, awake: number): number {
    const { peer, name, round } = suspicion;
    if (round && getRoundEnd(round) <= awake) this.#finishProbeRound(turn, suspicion, round, awake);
    if (suspicion.down) return suspicion.down.until;
    const link = findLink(this.#core, peer);
    if (link && suspicion.closeAt <= awake) {
      turn.log('info', 'link-broken', `others hear ${name}, we do not: it is dialled anew`, { peer });
      turn.close(link, 'broken: others hear the peer');
    }
    const closeAt = link ? suspicion.closeAt : Infinity;
    if (!suspicion.round) {
      const askAt = this.#getNextProbeAt(suspicion, awake);
      if (askAt > awake) return Math.min(askAt, closeAt);
      suspicion.round = this.#startProbeRound(turn, peer);
      suspicion.roundAt = awake;
    }
    return Math.min(suspicion.round ? getRoundEnd(suspicion.round) : awake + FIRST_PAUSE_MS, closeAt);
  }

  /**
   * Asks a few neighbours, but for those that are in doubt themselves.
   * @returns `undefined` if those whom we could ask were asked enough of late: who comes and goes without end is not to
   * make us a nuisance to them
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
      if (waiting.size === INDIRECT_PROBES || !trySpend(link.quotas.probesSent, turn.now, 1)) continue;
      link.pendingProbes++;
      waiting.add(link.id);
      turn.send(link, { type: 'probe', id, peer });
    }
    if (witnesses.length > 0 && waiting.size === 0) return undefined;
    return { id, askedAt: pauses.toAwakeTime(turn.now), waiting, answers: 0, heardAt: [] };
  }

  /** The verdict takes a round of its own, begun when the peer was silent for long enough. */
  #getNextProbeAt(suspicion: Suspicion, awake: number): number {
    const { roundAt, pauseMs, deadline } = suspicion;
    if (this.#isExpired(suspicion, awake)) return roundAt + FIRST_PAUSE_MS;
    return deadline > awake ? Math.min(roundAt + pauseMs, deadline) : roundAt + pauseMs;
  }

  #finishProbeRound(turn: Turn, suspicion: Suspicion, round: ProbeRound, awake: number): void {
    const { pingMs, pingTimeoutMs } = this.#core.options;
    suspicion.round = undefined;
    suspicion.roundAt = awake;
    suspicion.pauseMs = Math.min(2 * suspicion.pauseMs, pingTimeoutMs);
    // A neighbour of it hears its pings at least.
    const result = evaluateRound(round, awake - 2 * pingMs);
    if (result.kind === 'heard' || result.kind === 'split')
      suspicion.deadline = Math.max(suspicion.deadline, awake + pingMs);
    if (result.kind === 'heard') this.#scheduleLinkClose(suspicion, result.heardAt, awake);
    if (this.#isExpired(suspicion, round.askedAt)) this.#declareDown(turn, suspicion, result, awake);
  }

  /** The peer lived when our ping should long have been answered. */
  #scheduleLinkClose(suspicion: Suspicion, heardAt: number, awake: number): void {
    const link = findLink(this.#core, suspicion.peer);
    if (!link?.ping || suspicion.closeAt < Infinity) return;
    const timeoutMs = this.#heartbeat.timeoutMs(link);
    if (heardAt > Math.max(link.ping.awakeAt, link.heardAt) + timeoutMs)
      suspicion.closeAt = awake + timeoutMs;
  }

  /** Silent for long, without a link, and not to be reached at any address that we know. */
  #isExpired({ peer, deadline }: Suspicion, awake: number): boolean {
    if (awake < deadline || findLink(this.#core, peer)) return false;
    if (awake >= deadline + this.#core.options.pingTimeoutMs) return true;
    for (const { record, failures, dialing } of this.#core.addresses.active()) {
      if (record.id === peer && (dialing || failures === 0)) return false;
    }
    return true;
  }

  #declareDown(turn: Turn, suspicion: Suspicion, result: ProbeResult, awake: number): void {
    const { members } = this.#core;
    const { peer, name, heardAt, isGone } = suspicion;
    const witnesses = result.kind === 'silent' ? result.witnesses : 0;
    const isConfirmed = witnesses > 0 || (result.kind === 'unknown' && isGone);
    const wasKnown = members.isDown(peer);
    if (isConfirmed) turn.emit({ kind: 'down', peer });
    this.#markDown(suspicion, awake);
    const message = `${name} is down: silent for ${Math.round((awake - heardAt) / 1000)} s`;
    const fields = { peer, witnesses };
    // The log has it already, and those that found it out may not remember any more when they heard the peer.
    if (wasKnown) turn.log('debug', 'peer-down', `${message}; others have said so before`, fields);
    else if (isConfirmed) {
      const isMember = members.isDown(peer);
      const waiting = isMember ? '; tombstones wait for it' : '';
      const why = `${describeConfirmation(witnesses)}${waiting}`;
      turn.log(isMember ? 'warn' : 'info', 'peer-down', `${message}, ${why}`, fields);
    } else if (result.kind === 'unanswered') {
      turn.log('info', 'peer-down', `${message}, nobody is there to ask`, fields);
    } else turn.log('debug', 'peer-unreachable', `${message}, and nobody whom we asked knows it`, fields);
  }
}

const describeConfirmation = (witnesses: number): string =>
  witnesses > 0
    ? 'neighbours that were linked to it have not heard it either'
    : 'nothing answers where it was';

/** An answer that has not come so long after the question does not count any more, milliseconds. */
const PROBE_TIMEOUT_MS = 2_000;

/** One question to a few neighbours: who has heard this peer? Times are those of our waking hours. */
export interface ProbeRound {
  readonly id: number;
  readonly askedAt: number;
  readonly waiting: Set<LinkId>;
  /** How many have answered, whatever they know. */
  answers: number;
  /** When those of them that have a link to the peer, or lost it lately, last heard it. */
  readonly heardAt: number[];
}

/** When a round is over: at the latest then, or when all have answered. */
const getRoundEnd = ({ waiting, askedAt }: ProbeRound): number =>
  waiting.size === 0 ? askedAt : askedAt + PROBE_TIMEOUT_MS;

/**
 * What a round has found out: that the peer is heard, and when last; that it is not; that those who know it are not of one
 * opinion; that nobody who answered knows it; or that nobody answered.
 */
export type ProbeResult =
  | { readonly kind: 'heard'; readonly heardAt: number }
  | { readonly kind: 'silent'; readonly witnesses: number }
  | { readonly kind: 'split' | 'unknown' | 'unanswered' };

/**
 * The middle answer counts; of an even number both in the middle must say the same.
 * @param since who was heard after that is heard
 */
export function evaluateRound({ heardAt, answers }: ProbeRound, since: number): ProbeResult {
  const times = [...heardAt].sort((a, b) => a - b);
  const [lower, upper] = [times[(times.length - 1) >> 1], times[times.length >> 1]];
  if (lower === undefined || upper === undefined) return { kind: answers > 0 ? 'unknown' : 'unanswered' };
  if (lower > since) return { kind: 'heard', heardAt: lower };
  return upper > since ? { kind: 'split' } : { kind: 'silent', witnesses: times.length };
}
