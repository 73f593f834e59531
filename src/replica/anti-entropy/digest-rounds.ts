import { getOrCreate } from '../../model/base/collections.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketDigest, Vectors } from '../../protocol/messages.ts';
import type { DigestCallback } from '../core/component-events.ts';
import { activeLinks, type ReplicaCore, buildDigest } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { buildTtlDigest } from './ttl-digest.ts';

/** The minimum interval between two rounds that send a digest to every neighbour. */
const MIN_INTERVAL_MS = 20;

/** The state of the digests sent on one link. */
interface SentDigests {
  /** The number of the last digest sent. Each link counts from 1. */
  round: number;
  /** The number of the last digest that was answered. */
  answered: number;
  buckets: readonly BucketDigest[];
  /** By the number of their digest, in ascending order. */
  readonly callbacks: Map<number, DigestCallback>;
}

const createSentDigests = (): SentDigests => ({ round: 0, answered: 0, buckets: [], callbacks: new Map() });

/** Sends digests to the neighbours and tracks their responses. */
export class DigestRounds {
  readonly #core: ReplicaCore;
  readonly #sent = new WeakMap<Link, SentDigests>();
  /** When to send the next digest to all neighbours. */
  #nextSharedRoundAt = Infinity;
  #begunAt = -Infinity;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Sends a digest on one link. */
  sendDigest(turn: Turn, link: Link, onAnswer?: DigestCallback): void {
    this.#core.counters.rounds++;
    const sent = getOrCreate(this.#sent, link, createSentDigests);
    const shared = [...this.#core.buckets.values()].filter(({ name }) => link.shared.has(name));
    const buckets = shared.map(buildDigest);
    sent.buckets = buckets;
    const round = ++sent.round;
    if (onAnswer) sent.callbacks.set(round, onAnswer);
    const membersHash = this.#core.members.hash();
    turn.send(link, { type: 'digest', round, buckets, membersHash, ...buildTtlDigest(turn, link, shared) });
  }

  /** Sends a digest to every neighbour, now or shortly afterwards. */
  sendDigestToAll(turn: Turn): void {
    this.#nextSharedRoundAt = Math.max(turn.now, this.#begunAt + MIN_INTERVAL_MS);
    this.wake(turn);
  }

  /**
   * Handles a `vectors` response, which carries no round number. Every digest gets exactly one response, in
   * order, so this response belongs to the oldest unanswered digest.
   * @param vectors empty if either peer has skipped the comparison
   */
  onVectorsResponse(link: Link, vectors: Vectors['buckets']): void {
    const sent = this.#sent.get(link);
    if (!sent || sent.answered >= sent.round) return;
    recordAnswer(sent, sent.answered + 1, vectors.length > 0 ? vectors : undefined);
  }

  /**
   * Handles a `same` response, and returns the bucket digests that it confirms. Returns an empty list if a
   * newer digest has been sent since.
   */
  onSameResponse(link: Link, round: number): readonly BucketDigest[] {
    const sent = this.#sent.get(link);
    // Ignore a response to a digest that was never sent.
    if (!sent || round > sent.round) return [];
    // Ignore a repeated response, which would trigger another comparison.
    if (round <= sent.answered) return [];
    recordAnswer(sent, round, []);
    return round === sent.round ? sent.buckets : [];
  }

  wake(turn: Turn): void {
    if (turn.now < this.#nextSharedRoundAt) return;
    this.#nextSharedRoundAt = Infinity;
    this.#begunAt = turn.now;
    for (const link of activeLinks(this.#core)) this.sendDigest(turn, link);
  }

  nextWakeAt(): number {
    return this.#nextSharedRoundAt;
  }
}

function recordAnswer(sent: SentDigests, round: number, differing: Vectors['buckets'] | undefined): void {
  sent.answered = round;
  for (const [number, onAnswer] of sent.callbacks) {
    if (number > round) return;
    sent.callbacks.delete(number);
    onAnswer(differing);
  }
}
