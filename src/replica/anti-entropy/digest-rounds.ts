import { getOrCreate } from '../../model/base/collections.js';
import type { Link } from '../../protocol/link.js';
import type { BucketDigest } from '../../protocol/messages.js';
import { activeLinks, type ReplicaCore, buildDigest } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import { buildTtlDigest } from './ttl-digest.js';

/** Rounds with all neighbours begin at least so far apart, milliseconds: thousands of clients may ask for them, and share one. */
const MIN_INTERVAL_MS = 20;
/** A neighbour that has not answered by then is left out, milliseconds. */
const RESPONSE_TIMEOUT_MS = 5_000;

/** The digests that a link was sent. */
interface SentDigests {
  /** The number of the last one: those of a link are counted from 1 on. */
  round: number;
  /** That of the last one that was answered. */
  answered: number;
  /** The last round whose answer showed that both sides cover the same writes. */
  confirmed: number;
  buckets: readonly BucketDigest[];
}

/** A round with each neighbour, for which people wait. */
interface SharedRound {
  readonly requests: readonly number[];
  readonly awaited: ReadonlyMap<Link, number>;
  readonly dueAt: number;
}

/** Sends digests to the neighbours and tracks their responses. */
export class DigestRounds {
  readonly #core: ReplicaCore;
  readonly #sent = new WeakMap<Link, SentDigests>();
  /** When the next round with all neighbours begins, and who has asked for it. */
  #allAt = Infinity;
  #begunAt = -Infinity;
  #requests: number[] = [];
  #running: SharedRound[] = [];

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** @returns the round */
  sendDigest(turn: Turn, link: Link): number {
    this.#core.counters.rounds++;
    const sent = getOrCreate(this.#sent, link, () => ({ round: 0, answered: 0, confirmed: 0, buckets: [] }));
    const { refused } = link;
    const shared = [...this.#core.buckets.values()].filter(({ name }) => !refused.has(name));
    const buckets = (sent.buckets = shared.map(buildDigest));
    const round = ++sent.round;
    const membersHash = this.#core.members.hash();
    turn.send(link, { type: 'digest', round, buckets, membersHash, ...buildTtlDigest(turn, link, shared) });
    return round;
  }

  /** Asks every neighbour, at once or shortly after. @param request is replied to when all have answered, or are late */
  sendDigestToAll(turn: Turn, request?: number): void {
    if (request !== undefined) this.#requests.push(request);
    this.#allAt = Math.max(turn.now, this.#begunAt + MIN_INTERVAL_MS);
    this.wake(turn);
  }

  /** Each digest has one answer, in their order: vectors are that to the first that has none. */
  answeredByVectors(turn: Turn, link: Link, areEqual: boolean): void {
    const sent = this.#sent.get(link);
    if (!sent || sent.answered >= sent.round) return;
    sent.answered++;
    if (areEqual) sent.confirmed = sent.answered;
    this.completeRounds(turn);
  }

  /** The other side covers what we covered then. @returns that, when it was asked for nothing since */
  answeredBySame(turn: Turn, link: Link, round: number): readonly BucketDigest[] {
    const sent = this.#sent.get(link);
    // Said once more it is no news, and would have us compare once more.
    if (!sent || round > sent.round || round <= sent.answered) return [];
    sent.answered = sent.confirmed = round;
    this.completeRounds(turn);
    return round === sent.round ? sent.buckets : [];
  }

  /** Replies to those whose round is over. */
  completeRounds(turn: Turn): void {
    this.#running = this.#running.filter(({ requests, awaited, dueAt }) => {
      const timedOut = [...awaited].filter(
        ([link, round]) => !link.closing && (this.#sent.get(link)?.answered ?? 0) < round,
      ).length;
      if (timedOut > 0 && turn.now < dueAt) return true;
      const isUnconfirmed = activeLinks(this.#core).some(
        (link) => (this.#sent.get(link)?.confirmed ?? 0) < (awaited.get(link) ?? Infinity),
      );
      const details = timedOut > 0 ? { timedOut } : isUnconfirmed && { isUnconfirmed };
      for (const request of requests) turn.reply(request, { kind: 'done', ...details });
      return false;
    });
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#allAt) {
      this.#allAt = Infinity;
      this.#begunAt = turn.now;
      const awaited = new Map(activeLinks(this.#core).map((link) => [link, this.sendDigest(turn, link)]));
      const requests = this.#requests.splice(0);
      if (requests.length > 0)
        this.#running.push({ requests, awaited, dueAt: turn.now + RESPONSE_TIMEOUT_MS });
    }
    this.completeRounds(turn);
  }

  nextWakeAt(): number {
    return this.#running.reduce((next, { dueAt }) => Math.min(next, dueAt), this.#allAt);
  }
}
