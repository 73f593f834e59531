import type { Entry } from '../../data/entry.js';
import { equal, fromAscending, has, type Intervals, subtract } from '../../data/intervals.js';
import { VersionVector } from '../../data/version-vector.js';
import type { Broadcast } from './broadcast.js';
import { MalformedMessage } from '../../wire/malformed.js';
import { checkStampsRise, examine } from '../../wire/frame/examine.js';
import { Frame } from '../../wire/frame/frame.js';
import { parts } from '../../wire/frame/group.js';
import { EAGER_VALUE_BYTES, MAX_HOPS } from '../../wire/limits.js';
import { hasPushRoom, type Link } from '../../wire/link.js';
import type { Push } from '../../wire/messages.js';
import type { Bucket } from '../bucket.js';
import { checkCompact, isFragmented } from '../compactness.js';
import { bucketOn, type Core } from '../core.js';
import { take } from '../intake.js';
import { isKnown, know } from '../known.js';
import { leaveAside } from '../origin-room.js';
import { spend } from '../quotas.js';
import type { Turn } from '../turn.js';
import type { Announcements } from './announcements.js';
import type { Grafts } from './grafts.js';
import type { Sent } from './sent.js';

/** News on its way. */
interface News {
  readonly frame: Frame;
  readonly seqs: Intervals;
  /** The links that it came over; 0 when nobody knows. */
  readonly hops: number;
  readonly from: Link | undefined;
}

/** Pushes news to the links that broadcast chooses, and takes the news of others. */
export class Pushes {
  readonly #core: Core;
  readonly #broadcast: Broadcast;
  readonly #announcements: Announcements;
  readonly #grafts: Grafts;
  readonly #sent: Sent;

  constructor(core: Core, broadcast: Broadcast, announcements: Announcements, grafts: Grafts, sent: Sent) {
    this.#core = core;
    this.#broadcast = broadcast;
    this.#announcements = announcements;
    this.#grafts = grafts;
    this.#sent = sent;
  }

  /** Sends our own new writes; `entries` ascend by seq. Each frame is encoded once: for the links and for the store. */
  publish(turn: Turn, bucket: Bucket, entries: readonly Entry[]): void {
    for (const part of parts(entries)) this.publishFrame(turn, bucket, Frame.of(bucket.name, part, 1));
  }

  /** The same of writes that are a frame already. @param from the link to their writer, unless we are it */
  publishFrame(turn: Turn, bucket: Bucket, frame: Frame, from?: Link): void {
    turn.keep(frame);
    this.#spread(turn, bucket, { frame, seqs: frame.seqs, hops: from ? 1 : 0, from });
  }

  /**
   * Takes a push. Dots that are covered are skipped, dots from the future held back; the rest is applied and goes on
   * to the others, in the very bytes it came in when all of it was news. Endless pushes without news end the link.
   */
  receive(turn: Turn, link: Link, push: Push): void {
    const { frame } = push;
    const bucket = bucketOn(this.#core, link, frame.bucket);
    if (!bucket || !link.hello) return;
    const seqs = frame.seqs;
    const news = subtract(seqs, bucket.vector.get(frame.origin));
    if (news.length === 0) this.#duplicate(turn, link, bucket, push, seqs);
    else if (this.#takeNews(turn, link, bucket, push, equal(news, seqs))) return;
    if (spend(link.quotas.stale, turn.now, 1 + Math.floor(frame.length / 1024))) return;
    turn.suspect(link, 'endless pushes without news');
  }

  /** @returns whether there was any, be it that we have no room for it now */
  #takeNews(turn: Turn, link: Link, bucket: Bucket, { frame, hops }: Push, isAllNew: boolean): boolean {
    const { clock } = this.#core;
    const { origin } = frame;
    examine(frame);
    checkStampsRise(frame);
    const { entries } = frame;
    const told = clock.isBeyond(frame.stamp(frame.count - 1), turn.wall)
      ? entries.filter(({ stamp }) => !clock.isBeyond(stamp, turn.wall))
      : entries;
    const fresh = isAllNew ? told : told.filter((entry) => !bucket.vector.covers(entry));
    this.#count(link, entries.length, told.length - fresh.length);
    if (bucket.policy.areTooMany?.(fresh) === true) throw new MalformedMessage('too many values of one key');
    const seqs = fresh === entries ? frame.seqs : seqsOf(fresh);
    const news = new VersionVector([[origin, seqs]]);
    checkCompact(bucket.vector, news);
    if (leaveAside(turn, link, bucket, news).size > 0) return true;
    if (fresh.length > 0 && this.#wouldFragment(bucket, frame)) return true;
    // What is held back might be made up.
    know(link, bucket, origin, told === entries ? frame.seqs : seqsOf(told));
    if (fresh.length === 0) return false;
    for (const entry of fresh) take(this.#core, turn, bucket, entry);
    turn.cover(bucket, origin, seqs);
    this.#arrived(turn, link, bucket, frame, hops);
    const next = fresh === entries ? frame : Frame.of(bucket.name, fresh);
    turn.keep(next);
    this.#spread(turn, bucket, { frame: next, seqs, hops, from: link });
    return true;
  }

  /** Ways over which the same comes late are closed; what is announced stays announced. */
  #duplicate(turn: Turn, link: Link, bucket: Bucket, { frame, hops }: Push, seqs: Intervals): void {
    const { origin, count } = frame;
    this.#count(link, count, count);
    know(link, bucket, origin, seqs);
    if (hops === 0) return this.#announcements.hadIt(turn, bucket, origin, seqs);
    if (this.#broadcast.duplicate(origin, link.id)) this.#announcements.prune(turn, link, origin);
  }

  /** A push has brought news: its way is good. */
  #arrived(turn: Turn, link: Link, bucket: Bucket, frame: Frame, hops: number): void {
    const { counters } = this.#core;
    counters.newsBytesReceived += frame.length;
    if (hops > 0) {
      counters.hopsCounted++;
      counters.hops += hops;
      counters.hopsMost = Math.max(counters.hopsMost, hops);
      // What was asked for says nothing about the way that writes take by themselves.
      this.#broadcast.news(frame.origin, link.id);
    } else this.#announcements.helped(turn, bucket, frame.origin, frame.seqs);
    this.#grafts.pushed(link);
  }

  /** A push that leaves a gap in a vector full of gaps waits for anti-entropy, which brings what lies in between. */
  #wouldFragment({ vector }: Bucket, { origin, first }: Frame): boolean {
    const leavesGap = first > 1 && !has(vector.get(origin), first - 1);
    return leavesGap && isFragmented(vector);
  }

  #count(link: Link, operations: number, duplicates: number): void {
    this.#core.counters.pushesReceived += operations;
    this.#core.counters.pushesDuplicate += duplicates;
    link.traffic.pushesReceived += operations;
  }

  /** One frame to every link that broadcast names and that can take it; the others are told of it later. */
  #spread(turn: Turn, bucket: Bucket, { frame, seqs, hops, from }: News): void {
    const { origin, count } = frame;
    if (frame.length > EAGER_VALUE_BYTES && count === 1)
      return this.#announcements.offer(turn, bucket, origin, seqs);
    let bytes: Uint8Array | undefined;
    for (const id of this.#broadcast.targets(origin, from?.id, hops)) {
      const link = this.#core.links.get(id);
      if (!link || link.closing || link.refused.has(bucket.name)) continue;
      if (isKnown(link, bucket, origin, seqs)) continue;
      if (!hasPushRoom(link)) {
        link.flow.lagging = true;
        this.#core.counters.pushesDropped += count;
      } else {
        bytes ??= frame.after(from && hops === 0 ? 0 : Math.min(hops + 1, MAX_HOPS));
        turn.sendBytes(link, bytes);
        know(link, bucket, origin, seqs);
        this.#sent.add(link, bucket, origin, seqs);
        link.traffic.pushesSent += count;
        this.#core.counters.pushesSent += count;
      }
    }
    this.#announcements.announce(turn, bucket, origin, seqs);
  }
}

const seqsOf = (entries: readonly { seq: number }[]): Intervals =>
  fromAscending(entries.map(({ seq }) => seq));
