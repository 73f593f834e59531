import { equalBytes } from '../../model/base/bytes.js';
import type { BucketName } from '../../model/base/ids.js';
import { PUSH_WINDOW_BYTES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { BucketDigest, Digest, Same, Vectors } from '../../protocol/messages.js';
import { type Bucket, isAhead } from '../core/bucket.js';
import { activeLinks, bucketOn, type Core } from '../core/core.js';
import { lacking } from '../sync/remote-vectors.js';
import type { Turn } from '../core/turn.js';
import type { PullChoice } from './pull-scheduler.js';
import type { Rounds } from './rounds.js';
import { differsInTtlValues } from './ttl-digest.js';
import { VectorExchange } from './vector-exchange.js';

/** Pushes that are under way get this long to arrive before what they carry is asked for, milliseconds. */
const GRACE_MS = 50;

/**
 * Compares version vectors with the neighbours, on each new link and then periodically, and finds out what is missing
 * (Demers et al., "Epidemic algorithms for replicated database maintenance", 1987).
 */
export class AntiEntropy {
  readonly #core: Core;
  readonly #choice: PullChoice;
  readonly #rounds: Rounds;
  readonly #exchange = new VectorExchange();
  #nextRoundAt = 0;
  #pauseMs: number;

  constructor(core: Core, choice: PullChoice, rounds: Rounds) {
    this.#core = core;
    this.#choice = choice;
    this.#rounds = rounds;
    this.#pauseMs = core.options.antiEntropyMs[0];
  }

  /** A new link: the HELLO's hashes say whether the vectors are to be exchanged. Each side decides for itself. */
  linkUp(turn: Turn, link: Link, digests: readonly BucketDigest[]): void {
    const different = this.#compare(turn, link, digests);
    if (different.length > 0) this.#sendVectors(turn, link, different, false);
    this.#hurry(turn.now);
  }

  digest(turn: Turn, link: Link, message: Digest): void {
    link.traffic.rounds++;
    if (!equalBytes(message.membersHash, this.#core.members.hash()))
      turn.tell({ kind: 'membersDiffer', link });
    // Each digest has an answer; this one promises nothing.
    const names = message.buckets.map(({ bucket }) => bucket);
    const common = this.#shared(link, names);
    if (!this.#affords(turn, link, common)) return this.#sendVectors(turn, link, [], true);
    const different = this.#compare(turn, link, message.buckets, message);
    if (different.length === 0) turn.send(link, { type: 'same', round: message.round });
    else this.#sendVectors(turn, link, different, true);
  }

  /** The other side covers what we covered when we asked. */
  same(turn: Turn, link: Link, { round }: Same): void {
    link.traffic.rounds++;
    this.#relax();
    for (const { bucket: name, vectorHash } of this.#rounds.answeredBySame(turn, link, round)) {
      const bucket = this.#core.buckets.get(name);
      if (bucket && equalBytes(bucket.vector.hash(), vectorHash)) noteEqual(link, bucket);
    }
  }

  /**
   * Returns the buckets whose vectors differ, and reports buckets with equal vectors but different data.
   * @param message absent for a HELLO, which has no hashes of values with a TTL
   */
  #compare(turn: Turn, link: Link, digests: readonly BucketDigest[], message?: Digest): Bucket[] {
    const different: Bucket[] = [];
    for (const digest of digests) {
      const bucket = bucketOn(this.#core, link, digest.bucket);
      if (!bucket) continue;
      if (!equalBytes(digest.vectorHash, bucket.vector.hash())) {
        different.push(bucket);
        noteApart(turn, link, bucket);
        continue;
      }
      noteEqual(link, bucket);
      if (digest.stateHash === null || isAhead(bucket)) continue;
      const hasTtlDifference = message !== undefined && differsInTtlValues(turn, link, bucket, message);
      if (!hasTtlDifference && equalBytes(digest.stateHash, bucket.fingerprint.toBytes())) {
        turn.tell({ kind: 'same', bucket });
        continue;
      }
      turn.tell({ kind: 'told', link, bucket, covered: bucket.vector });
      // What we hold is about to change.
      if (this.#core.burnt !== undefined) continue;
      this.#core.counters.divergences++;
      turn.tell({ kind: 'diverged', link, bucket, hasTtlDifference });
    }
    return different;
  }

  #sendVectors(turn: Turn, link: Link, buckets: readonly Bucket[], reply: boolean): void {
    turn.send(link, this.#exchange.tell(link, buckets, reply));
  }

  vectors(turn: Turn, link: Link, message: Vectors): void {
    const isOurs = (name: BucketName): boolean => bucketOn(this.#core, link, name) !== undefined;
    const common = this.#shared(link, this.#exchange.hear(link, message, isOurs));
    // The next ones that we afford say this as well.
    const taken = this.#affords(turn, link, common) ? common : undefined;
    for (const bucket of taken ?? []) this.#take(turn, link, bucket);
    // Those of a new link answer nothing.
    if (message.reply) this.#rounds.answeredByVectors(turn, link, areEqual(link, taken ?? []));
    if (!taken) return;
    if (message.reply && common.length > 0) this.#sendVectors(turn, link, common, false);
    // While writes stream in vectors always differ: rounds become more frequent only when there is something to fetch.
    this.#relax();
    if (!common.some((bucket) => lacking(link, bucket).size > 0)) return;
    const isNew = turn.now - link.openedAt < GRACE_MS;
    this.#choice.consider(isNew ? turn.now : turn.now + GRACE_MS);
  }

  /** What the other side has told of a bucket is from now on all that it is known to cover. */
  #take(turn: Turn, link: Link, bucket: Bucket): void {
    const { name } = bucket;
    const vector = this.#exchange.heard(link, name);
    if (vector.equals(bucket.vector)) link.apartSince.delete(name);
    else noteApart(turn, link, bucket);
    link.vectors.set(name, vector);
    link.told.add(name);
    turn.tell({ kind: 'told', link, bucket, covered: vector });
  }

  #shared(link: Link, names: readonly BucketName[]): Bucket[] {
    return names.flatMap((name) => bucketOn(this.#core, link, name) ?? []);
  }

  /** Whether these buckets are compared for the other side of a link. */
  #affords({ now }: Turn, link: Link, buckets: readonly Bucket[]): boolean {
    let rows = 0;
    for (const { name, vector } of buckets) rows += vector.size + (link.vectors.get(name)?.size ?? 0);
    return this.#exchange.affords(link, now, rows);
  }

  /** Nothing to fetch: rounds become rarer. */
  #relax(): void {
    this.#pauseMs = Math.min(this.#pauseMs * 2, this.#core.options.antiEntropyMs[1]);
  }

  #hurry(now: number): void {
    this.#pauseMs = this.#core.options.antiEntropyMs[0];
    this.#nextRoundAt = Math.min(this.#nextRoundAt, now + this.#pauseMs);
  }

  wake(turn: Turn): void {
    if (this.#choice.wake(turn)) this.#hurry(turn.now);
    for (const link of this.#core.links.values()) {
      if (!hasCaughtUp(link)) continue;
      link.flow.lagging = false;
      this.#rounds.ask(turn, link);
    }
    if (turn.now >= this.#nextRoundAt) this.#startRound(turn);
  }

  #startRound(turn: Turn): void {
    const { random } = this.#core;
    this.#nextRoundAt = turn.now + this.#pauseMs * (0.5 + random.float() / 2);
    const links = activeLinks(this.#core);
    // Every second round goes where a difference was seen last: mostly it is gone, and nobody else would tell us.
    const apart = links.filter(({ apartSince }) => apartSince.size > 0);
    const link = random.pick(apart.length > 0 && random.float() < 0.5 ? apart : links);
    if (link) this.#rounds.ask(turn, link);
  }

  nextWakeAt(now: number): number {
    for (const link of this.#core.links.values()) if (hasCaughtUp(link)) return now;
    return Math.min(this.#nextRoundAt, this.#choice.nextWakeAt());
  }
}

/** Whether the vectors that were just taken equal ours. An answer without vectors was rate-limited. */
const areEqual = ({ apartSince }: Link, taken: readonly Bucket[]): boolean =>
  taken.length > 0 && taken.every(({ name }) => !apartSince.has(name));

/** A link that missed pushes has drained: it is time to tell it what there is to fetch. */
const hasCaughtUp = ({ flow, closing }: Link): boolean =>
  flow.lagging && !closing && flow.sent - flow.acknowledged <= PUSH_WINDOW_BYTES / 2;

/** For people: the two sides differ, from now on unless they were known to before. */
function noteApart(turn: Turn, link: Link, bucket: Bucket): void {
  const known = link.vectors.get(bucket.name);
  // Pushes and deltas may have made them equal since the difference was seen last.
  const wasEqual = known?.equals(bucket.vector) === true;
  if (wasEqual || !link.apartSince.has(bucket.name)) link.apartSince.set(bucket.name, turn.wall);
}

/** The other side of the link covers what we cover. */
function noteEqual(link: Link, bucket: Bucket): void {
  link.apartSince.delete(bucket.name);
  link.told.add(bucket.name);
  const known = link.vectors.get(bucket.name);
  if (!known?.equals(bucket.vector)) link.vectors.set(bucket.name, bucket.vector.clone());
}
