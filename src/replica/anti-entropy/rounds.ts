import { getOrMake } from '../../model/base/get-or-make.js';
import type { Link } from '../../protocol/link.js';
import type { BucketDigest } from '../../protocol/messages.js';
import { activeLinks, type Core, digestOf } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import { buildTtlDigest } from './ttl-digest.js';

/** Rounds with all neighbours begin at least so far apart, milliseconds: thousands of clients may ask for them, and share one. */
const APART_MS = 20;
/** A neighbour that has not answered by then is left out, milliseconds. */
const ANSWER_MS = 5_000;

/** The digests that a link was sent. */
interface Asked {
  /** The number of the last one: those of a link are counted from 1 on. */
  round: number;
  /** That of the last one that was answered. */
  answered: number;
  /** The last round whose answer showed that both sides cover the same writes. */
  confirmed: number;
  buckets: readonly BucketDigest[];
}

/** A round with each neighbour, for which people wait. */
interface CommonRound {
  readonly requests: readonly number[];
  readonly awaited: ReadonlyMap<Link, number>;
  readonly dueAt: number;
}

/** Sends digests, by which neighbours find out whether they differ from us, and knows which of them were answered. */
export class Rounds {
  readonly #core: Core;
  readonly #asked = new WeakMap<Link, Asked>();
  /** When the next round with all neighbours begins, and who has asked for it. */
  #allAt = Infinity;
  #begunAt = -Infinity;
  #requests: number[] = [];
  #running: CommonRound[] = [];

  constructor(core: Core) {
    this.#core = core;
  }

  /** @returns the round */
  ask(turn: Turn, link: Link): number {
    this.#core.counters.rounds++;
    const asked = getOrMake(this.#asked, link, () => ({ round: 0, answered: 0, confirmed: 0, buckets: [] }));
    const { refused } = link;
    const shared = [...this.#core.buckets.values()].filter(({ name }) => !refused.has(name));
    const buckets = (asked.buckets = shared.map(digestOf));
    const round = ++asked.round;
    const membersHash = this.#core.members.hash();
    turn.send(link, { type: 'digest', round, buckets, membersHash, ...buildTtlDigest(turn, link, shared) });
    return round;
  }

  /** Asks every neighbour, at once or shortly after. @param request is replied to when all have answered, or are late */
  askAll(turn: Turn, request?: number): void {
    if (request !== undefined) this.#requests.push(request);
    this.#allAt = Math.max(turn.now, this.#begunAt + APART_MS);
    this.wake(turn);
  }

  /** Each digest has one answer, in their order: vectors are that to the first that has none. */
  answeredByVectors(turn: Turn, link: Link, areEqual: boolean): void {
    const asked = this.#asked.get(link);
    if (!asked || asked.answered >= asked.round) return;
    asked.answered++;
    if (areEqual) asked.confirmed = asked.answered;
    this.settle(turn);
  }

  /** The other side covers what we covered then. @returns that, when it was asked for nothing since */
  answeredBySame(turn: Turn, link: Link, round: number): readonly BucketDigest[] {
    const asked = this.#asked.get(link);
    // Said once more it is no news, and would have us compare once more.
    if (!asked || round > asked.round || round <= asked.answered) return [];
    asked.answered = asked.confirmed = round;
    this.settle(turn);
    return round === asked.round ? asked.buckets : [];
  }

  /** Replies to those whose round is over. */
  settle(turn: Turn): void {
    this.#running = this.#running.filter(({ requests, awaited, dueAt }) => {
      const timedOut = [...awaited].filter(
        ([link, round]) => !link.closing && (this.#asked.get(link)?.answered ?? 0) < round,
      ).length;
      if (timedOut > 0 && turn.now < dueAt) return true;
      const isUnconfirmed = activeLinks(this.#core).some(
        (link) => (this.#asked.get(link)?.confirmed ?? 0) < (awaited.get(link) ?? Infinity),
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
      const awaited = new Map(activeLinks(this.#core).map((link) => [link, this.ask(turn, link)]));
      const requests = this.#requests.splice(0);
      if (requests.length > 0) this.#running.push({ requests, awaited, dueAt: turn.now + ANSWER_MS });
    }
    this.settle(turn);
  }

  nextWakeAt(): number {
    return this.#running.reduce((next, { dueAt }) => Math.min(next, dueAt), this.#allAt);
  }
}
