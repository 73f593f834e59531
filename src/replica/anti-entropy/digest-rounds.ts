import { getOrCreate } from '../../model/base/collections.js';
import type { Link } from '../../protocol/link-state.js';
import type { BucketDigest, Vectors } from '../../protocol/messages.js';
import type { ReplicaReply } from '../core/inputs-and-effects.js';
import { activeLinks, type ReplicaCore, buildDigest } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { buildTtlDigest } from './ttl-digest.js';

/**
 * The minimum interval between two rounds that send a digest to every neighbour. Concurrent callers share one
 * round.
 */
const MIN_INTERVAL_MS = 20;
/** The default time limit of a round. A temporary neighbour never gets longer. */
const RESPONSE_TIMEOUT_MS = 5_000;

/** The state of the digests sent on one link. */
interface SentDigests {
  /** The number of the last digest sent. Each link counts from 1. */
  round: number;
  /** The number of the last digest that was answered. */
  answered: number;
  /** The number of the last digest whose response showed which writes the neighbour has. */
  confirmed: number;
  buckets: readonly BucketDigest[];
}

/** A round in which every neighbour was sent a digest, and the callers that are waiting for it to end. */
interface SharedRound {
  readonly requests: readonly number[];
  /** The number of the digest that each link must answer. */
  readonly awaited: ReadonlyMap<Link, number>;
  readonly begunAt: number;
  readonly dueAt: number;
  wakeAt: number;
  /** The vectors in the responses so far. */
  readonly differing: Vectors['buckets'][number][];
}

/** Sends digests to the neighbours and tracks their responses. */
export class DigestRounds {
  readonly #core: ReplicaCore;
  readonly #sent = new WeakMap<Link, SentDigests>();
  /** When to send the next digest to all neighbours. */
  #nextSharedRoundAt = Infinity;
  #begunAt = -Infinity;
  /** The callers of the next round, by their time limit. */
  readonly #requests = new Map<number, number[]>();
  #running: SharedRound[] = [];

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Sends a digest on one link, and returns its round number. */
  sendDigest(turn: Turn, link: Link): number {
    this.#core.counters.rounds++;
    const sent = getOrCreate(this.#sent, link, () => ({ round: 0, answered: 0, confirmed: 0, buckets: [] }));
    const shared = [...this.#core.buckets.values()].filter(({ name }) => link.shared.has(name));
    const buckets = shared.map(buildDigest);
    sent.buckets = buckets;
    const round = ++sent.round;
    const membersHash = this.#core.members.hash();
    turn.send(link, { type: 'digest', round, buckets, membersHash, ...buildTtlDigest(turn, link, shared) });
    return round;
  }

  /**
   * Sends a digest to every neighbour, now or shortly afterwards.
   * @param request a request to reply to once all neighbours have responded or timed out
   */
  sendDigestToAll(turn: Turn, request?: number, withinMs = RESPONSE_TIMEOUT_MS): void {
    if (request !== undefined) getOrCreate(this.#requests, withinMs, () => []).push(request);
    this.#nextSharedRoundAt = Math.max(turn.now, this.#begunAt + MIN_INTERVAL_MS);
    this.wake(turn);
  }

  /**
   * Handles a `vectors` response, which carries no round number. Every digest gets exactly one response, in
   * order, so this response belongs to the oldest unanswered digest.
   * @param vectors empty if either peer has skipped the comparison
   */
  onVectorsResponse(turn: Turn, link: Link, vectors: Vectors['buckets']): void {
    const sent = this.#sent.get(link);
    if (!sent || sent.answered >= sent.round) return;
    sent.answered++;
    for (const { awaited, differing } of this.#running) {
      const required = awaited.get(link) ?? Infinity;
      // A round keeps only the first usable response of each link.
      if (sent.answered < required || sent.confirmed >= required) continue;
      // Clone each vector, because the link changes it later.
      for (const [name, vector] of vectors) differing.push([name, vector.clone()]);
    }
    if (vectors.length > 0) sent.confirmed = sent.answered;
    this.completeRounds(turn);
  }

  /**
   * Handles a `same` response, and returns the bucket digests that it confirms. Returns an empty list if a
   * newer digest has been sent since.
   */
  onSameResponse(turn: Turn, link: Link, round: number): readonly BucketDigest[] {
    const sent = this.#sent.get(link);
    // Ignore a response to a digest that was never sent.
    if (!sent || round > sent.round) return [];
    // Ignore a repeated response, which would trigger another comparison.
    if (round <= sent.answered) return [];
    sent.answered = round;
    sent.confirmed = round;
    this.completeRounds(turn);
    return round === sent.round ? sent.buckets : [];
  }

  /** Replies to the callers whose round has ended. */
  completeRounds(turn: Turn): void {
    const unfinished: SharedRound[] = [];
    for (const round of this.#running) {
      const silent = this.#listSilentLinks(round);
      const isLate = turn.now >= round.begunAt + RESPONSE_TIMEOUT_MS;
      // A temporary peer that does not respond counts as gone.
      const timedOut = silent.filter(({ hello }) => !isLate || !hello?.temporary).length;
      if (timedOut > 0 && turn.now < round.dueAt) {
        if (isLate) round.wakeAt = round.dueAt;
        unfinished.push(round);
        continue;
      }
      const outcome = this.#buildOutcome(round, silent, timedOut);
      for (const request of round.requests) turn.reply(request, outcome);
    }
    this.#running = unfinished;
  }

  /** Returns the open links that have not answered the digest of a round. */
  #listSilentLinks({ awaited }: SharedRound): Link[] {
    const silent: Link[] = [];
    for (const [link, round] of awaited) {
      const answered = this.#sent.get(link)?.answered ?? 0;
      if (!link.closing && answered < round) silent.push(link);
    }
    return silent;
  }

  #buildOutcome(
    { awaited, differing }: SharedRound,
    silent: readonly Link[],
    timedOut: number,
  ): ReplicaReply['outcome'] {
    if (timedOut > 0) return { kind: 'done', timedOut };
    for (const link of activeLinks(this.#core)) {
      if (silent.includes(link)) continue;
      // A link that opened during the round has not been compared.
      const required = awaited.get(link) ?? Infinity;
      const confirmed = this.#sent.get(link)?.confirmed ?? 0;
      if (confirmed < required) return { kind: 'done', isUnconfirmed: true };
    }
    return differing.length > 0 ? { kind: 'done', differing } : { kind: 'done' };
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#nextSharedRoundAt) {
      this.#nextSharedRoundAt = Infinity;
      this.#begunAt = turn.now;
      const awaited = new Map<Link, number>();
      for (const link of activeLinks(this.#core)) awaited.set(link, this.sendDigest(turn, link));
      for (const [withinMs, requests] of this.#requests) {
        const dueAt = turn.now + withinMs;
        const wakeAt = Math.min(dueAt, turn.now + RESPONSE_TIMEOUT_MS);
        this.#running.push({ requests, awaited, differing: [], begunAt: turn.now, dueAt, wakeAt });
      }
      this.#requests.clear();
    }
    this.completeRounds(turn);
  }

  nextWakeAt(): number {
    return this.#running.reduce((next, { wakeAt }) => Math.min(next, wakeAt), this.#nextSharedRoundAt);
  }
}
