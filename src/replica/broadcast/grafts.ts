import { getOrMake } from '../../model/base/get-or-make.js';
import type { OriginId } from '../../model/base/ids.js';
import { count, type Intervals, NO_INTERVALS, subtract, union } from '../../model/vector/intervals.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { MAX_GRAFT_DOTS } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { Have } from '../../protocol/messages.js';
import type { Bucket } from '../core/bucket.js';
import { activeLinks, bucketOn, type Core } from '../core/core.js';
import { hasTooManyGaps, learn } from '../sync/remote-vectors.js';
import { isReplicationPaused } from '../core/memory-pressure.js';
import { withoutRoom } from '../state/writer-limit.js';
import { spend } from '../core/quotas.js';
import type { Turn } from '../core/turn.js';
import type { Broadcast } from './broadcast-strategy.js';
import { vectorIn } from './recent.js';

/** What was told is mostly under way: it is asked for after this and a round trip, milliseconds. What is large is not. */
const GRACE_MS = 150;
/** How long an answer is waited for, beside four round trips, milliseconds, and how often one link is asked for the same. */
const SMALL = { answerMs: 350, tries: 2 };
const LARGE = { answerMs: 5_000, tries: 1 };
/** Who newly tells of something large that another one should have sent by now is asked for it after this, milliseconds. */
const LATE_MS = 1_000;
/** Origins of which something is remembered that one link has told. */
const MOST_TOLD = 1_024;

/** What a message costs as such, in rows of it. */
const ROWS_OF_A_HAVE = 16;
/** Rows beyond the bound that weigh as a misdeed: to read them all is work too. */
const MUCH = 1_000;

/** Writes of one origin, in one bucket. */
interface Some {
  readonly bucket: Bucket;
  readonly origin: OriginId;
  set: Intervals;
}

/** What a link has told, and we lack. */
interface Told extends Some {
  readonly isLarge: boolean;
  dueAt: number;
  tries: number;
}

/** What a link was asked for. */
interface Asked extends Some {
  readonly link: Link;
  readonly askedAt: number;
  until: number;
}

/** What one link is asked for in one turn. */
type Question = Map<Bucket, VersionVector>;

const isAbout = (a: Some, b: Some): boolean => a.bucket === b.bucket && a.origin === b.origin;

/**
 * Asks for what was told and does not come, of one neighbour at a time, and makes the link that brings it a part of the origin's tree. What each
 * link has told counts for itself: who tells of what it does not send keeps nobody else from being asked.
 */
export class Grafts {
  readonly #core: Core;
  readonly #broadcast: Broadcast;
  readonly #told = new Map<Link, Told[]>();
  #asked: Asked[] = [];
  /** Questions in a row that a link has left without an answer. */
  readonly #unanswered = new WeakMap<Link, number>();
  #dueAt = Infinity;

  constructor(core: Core, broadcast: Broadcast) {
    this.#core = core;
    this.#broadcast = broadcast;
  }

  /** The other side has these. @returns whether it may say so */
  announced(turn: Turn, link: Link, { buckets, onRequest: isLarge }: Have): boolean {
    this.#core.counters.havesReceived++;
    const rows = buckets.reduce((sum, [, vector]) => sum + vector.intervalCount(), ROWS_OF_A_HAVE);
    const isTooMuch = buckets.some(([, vector]) => hasTooManyGaps(vector));
    if (isTooMuch || !spend(link.quotas.haves, turn.now, rows)) {
      turn.suspect(link, 'endless announcements', 1 + Math.floor(rows / MUCH));
      return false;
    }
    for (const [name, vector] of buckets) {
      const bucket = bucketOn(this.#core, link, name);
      if (!bucket) continue;
      learn(link, name, vector);
      if (isReplicationPaused(this.#core, bucket)) continue;
      const news = vector.minus(bucket.vector);
      const missing = news.size === 0 ? news : news.minus(withoutRoom(bucket.vector, news));
      for (const [origin, set] of missing.entries())
        this.#note(turn, link, { bucket, origin, set, isLarge, dueAt: Infinity, tries: 0 });
    }
    return true;
  }

  #note({ now }: Turn, link: Link, news: Told): void {
    const { rttMs } = link;
    const all = getOrMake(this.#told, link, () => []);
    let told = all.find((one) => one.isLarge === news.isLarge && isAbout(one, news));
    if (told) told.set = union(told.set, news.set);
    else if (all.length < MOST_TOLD) all.push((told = news));
    else return;
    const graceMs = news.isLarge ? 0 : GRACE_MS + (rttMs ?? 0);
    told.dueAt = Math.min(told.dueAt, now + graceMs);
    this.#dueAt = Math.min(this.#dueAt, told.dueAt);
    for (const one of news.isLarge ? this.#asked : [])
      if (isAbout(one, news) && one.askedAt + LATE_MS + 4 * (rttMs ?? 0) <= now) one.until = now;
  }

  /** A push over this link has brought news. */
  pushed(link: Link): void {
    this.#unanswered.delete(link);
  }

  wake(turn: Turn): void {
    if (turn.now < this.#dueAt) return;
    this.#endQuestions(turn.now);
    const links = activeLinks(this.#core);
    // Another link to the same peer has taken its place.
    for (const link of this.#told.keys()) if (!links.includes(link)) this.#told.delete(link);
    for (const link of links.sort((a, b) => this.#costOf(a) - this.#costOf(b))) {
      const eager: Question = new Map<Bucket, VersionVector>();
      const once: Question = new Map<Bucket, VersionVector>();
      const left = (this.#told.get(link) ?? []).filter(
        (told) => told.dueAt > turn.now || this.#pursue(turn, link, told, told.isLarge ? once : eager),
      );
      if (left.length > 0) this.#told.set(link, left);
      else this.#told.delete(link);
      this.#ask(turn, link, eager, true);
      this.#ask(turn, link, once, false);
    }
    const dues = [...this.#told.values()].flatMap((all) => all.map(({ dueAt }) => dueAt));
    this.#dueAt = dues.reduce((least, dueAt) => Math.min(least, dueAt), Infinity);
  }

  #endQuestions(now: number): void {
    for (const { bucket, origin, set, link, until } of this.#asked)
      if (until <= now && subtract(set, bucket.vector.get(origin)).length > 0)
        this.#unanswered.set(link, (this.#unanswered.get(link) ?? 0) + 1);
    this.#asked = this.#asked.filter(({ until }) => until > now);
  }

  /** Who answers goes first, then who is near. */
  #costOf(link: Link): number {
    return (this.#unanswered.get(link) ?? 0) * 1e6 + Math.min(link.rttMs ?? 1e5, 1e5);
  }

  /** @returns whether there is anything left to ask this link for later */
  #pursue(turn: Turn, link: Link, told: Told, question: Question): boolean {
    const { bucket, origin, isLarge } = told;
    const held = bucket.held.get(link.id)?.dots.get(origin) ?? NO_INTERVALS;
    told.set = subtract(subtract(told.set, bucket.vector.get(origin)), held);
    if (told.set.length === 0) return false;
    if (count(told.set) > MAX_GRAFT_DOTS) {
      turn.tell({ kind: 'mayFetch' });
      return false;
    }
    const underWay = this.#asked.filter((one) => isAbout(one, told) && !one.link.closing);
    const free = underWay.reduce((rest, { set }) => subtract(rest, set), told.set);
    const { answerMs, tries } = isLarge ? LARGE : SMALL;
    const until = turn.now + answerMs + 4 * (link.rttMs ?? 0);
    if (free.length > 0) {
      vectorIn(question, bucket).addAll(origin, free);
      this.#asked.push({ bucket, origin, set: free, link, askedAt: turn.now, until });
      told.tries++;
    }
    told.dueAt = underWay.reduce((least, one) => Math.min(least, one.until), until);
    return told.tries < tries;
  }

  #ask(turn: Turn, link: Link, question: Question, eager: boolean): void {
    if (question.size === 0) return;
    const buckets = [...question].map(([{ name }, vector]) => [name, vector] as const);
    this.#core.counters.graftsSent++;
    turn.send(link, { type: 'graft', buckets, eager });
    for (const [, vector] of eager ? buckets : [])
      for (const [origin] of vector.entries()) this.#broadcast.graft(origin, link.id);
  }

  nextWakeAt(): number {
    return this.#dueAt;
  }
}
