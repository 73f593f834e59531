import { omitIncompleteBatches } from '../../model/atomic-batch.js';
import type { Entry } from '../../model/entry.js';
import { equal, fromAscending, has, type Intervals, subtract, union } from '../../model/vector/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Broadcast } from './broadcast-strategy.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import { checkStampsRise, examine } from '../../protocol/frame/validate.js';
import { Frame } from '../../protocol/frame/frame.js';
import { entriesIn, parts } from '../../protocol/frame/group.js';
import { EAGER_VALUE_BYTES, MAX_HOPS } from '../../protocol/limits.js';
import { hasPushRoom, type Link } from '../../protocol/link.js';
import type { Push } from '../../protocol/messages.js';
import {
  countBytes,
  countWrites,
  encodePush,
  groupIntoPushes,
  listFrames,
  listSeqs,
  type PushFrames,
} from '../../protocol/push.js';
import type { Bucket } from '../core/bucket.js';
import { checkCompact, isFragmented } from '../state/vector-limits.js';
import { bucketOn, type Core } from '../core/core.js';
import { take } from '../sync/apply-remote.js';
import { isKnown, know, learn } from '../sync/remote-vectors.js';
import { isReplicationPaused } from '../core/memory-pressure.js';
import { leaveAside } from '../state/writer-limit.js';
import { spend } from '../core/quotas.js';
import type { Turn } from '../core/turn.js';
import type { Announcements } from './lazy-push.js';
import type { Grafts } from './grafts.js';
import type { Sent } from './sent.js';

/** News on its way. */
interface News {
  readonly frames: PushFrames;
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
    for (const frames of encodePushes(bucket, entries, 1))
      this.#spread(turn, bucket, { frames, seqs: listSeqs(frames), hops: 0, from: undefined });
  }

  /** The same of writes that are a frame already. @param from the link to their writer, unless we are it */
  publishFrame(turn: Turn, bucket: Bucket, frame: Frame, from?: Link): void {
    this.#spread(turn, bucket, { frames: [frame], seqs: frame.seqs, hops: from ? 1 : 0, from });
  }

  /**
   * Takes a push. Dots that are covered are skipped, dots from the future held back; the rest is applied and goes on
   * to the others, in the very bytes it came in when all of it was news. Endless pushes without news end the link.
   */
  receive(turn: Turn, link: Link, push: Push): void {
    const { frame } = push;
    const bucket = bucketOn(this.#core, link, frame.bucket);
    if (!bucket || !link.hello) return;
    const frames = listFrames(push);
    const seqs = listSeqs(frames);
    const received = { frames, seqs, hops: push.hops, from: link };
    const news = subtract(seqs, bucket.vector.get(frame.origin));
    if (news.length === 0) this.#duplicate(turn, link, bucket, received);
    else if (this.#takeNews(turn, link, bucket, received, equal(news, seqs))) return;
    if (spend(link.quotas.stale, turn.now, 1 + Math.floor(countBytes(frames) / 1024))) return;
    turn.suspect(link, 'endless pushes without news');
  }

  /** @returns whether there was any, be it that we have no room for it now */
  #takeNews(turn: Turn, link: Link, bucket: Bucket, received: News, isAllNew: boolean): boolean {
    const { clock } = this.#core;
    const { frames, hops } = received;
    const [frame] = frames;
    const { origin } = frame;
    for (const one of frames) {
      examine(one);
      checkStampsRise(one);
    }
    const entries = frames.length === 1 ? frame.entries : entriesIn(frames);
    const told = frames.some((one) => clock.isBeyond(one.stamp(one.count - 1), turn.wall))
      ? entries.filter(({ stamp }) => !clock.isBeyond(stamp, turn.wall))
      : entries;
    const acceptedSeqs = told === entries ? received.seqs : seqsOf(told);
    const uncovered = isAllNew ? told : told.filter((entry) => !bucket.vector.covers(entry));
    this.#count(link, entries.length, told.length - uncovered.length);
    // A leader decides a transaction frame by frame, and its readers wait for the end of the transaction.
    const fresh = bucket.policy.usesConsensus
      ? uncovered
      : omitIncompleteBatches(uncovered, () => union(bucket.vector.get(origin), acceptedSeqs));
    if (bucket.policy.areTooMany?.(fresh) === true) throw new MalformedMessage('too many values of one key');
    const seqs = fresh === entries ? received.seqs : seqsOf(fresh);
    const news = new VersionVector([[origin, seqs]]);
    checkCompact(bucket.vector, news);
    if (leaveAside(turn, link, bucket, news).size > 0) return true;
    if (isReplicationPaused(this.#core, bucket)) {
      learn(link, bucket.name, news);
      return true;
    }
    if (fresh.length > 0 && this.#wouldFragment(bucket, frame)) return true;
    // What is held back might be made up.
    know(link, bucket, origin, acceptedSeqs);
    // The sender has overwritten a part of the batch. A delta brings the rest with the overwriting writes.
    if (fresh !== uncovered) turn.tell({ kind: 'mayFetch' });
    if (fresh.length === 0) return false;
    for (const entry of fresh) take(this.#core, turn, bucket, entry);
    turn.cover(bucket, origin, seqs);
    this.#arrived(turn, link, bucket, received);
    if (fresh === entries) this.#spread(turn, bucket, received);
    else
      for (const next of encodePushes(bucket, fresh, 0))
        this.#spread(turn, bucket, { frames: next, seqs: listSeqs(next), hops, from: link });
    return true;
  }

  /** Ways over which the same comes late are closed; what is announced stays announced. */
  #duplicate(turn: Turn, link: Link, bucket: Bucket, { frames, seqs, hops }: News): void {
    const [{ origin }, count] = [frames[0], countWrites(frames)];
    this.#count(link, count, count);
    know(link, bucket, origin, seqs);
    if (hops === 0) return this.#announcements.hadIt(turn, bucket, origin, seqs);
    if (this.#broadcast.duplicate(origin, link.id)) this.#announcements.prune(turn, link, origin);
  }

  /** A push has brought news: its way is good. */
  #arrived(turn: Turn, link: Link, bucket: Bucket, { frames, seqs, hops }: News): void {
    const { counters } = this.#core;
    const [{ origin }] = frames;
    counters.usefulBytesReceived += countBytes(frames);
    if (hops > 0) {
      counters.hopsCounted++;
      counters.hops += hops;
      counters.hopsMax = Math.max(counters.hopsMax, hops);
      // What was asked for says nothing about the way that writes take by themselves.
      this.#broadcast.news(origin, link.id);
    } else this.#announcements.helped(turn, bucket, origin, seqs);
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

  /**
   * Hands the frames to the store, and sends them as one push to every link that broadcast names and that has
   * room. The other links get an announcement later.
   */
  #spread(turn: Turn, bucket: Bucket, { frames, seqs, hops, from }: News): void {
    const [{ origin }, count] = [frames[0], countWrites(frames)];
    for (const frame of frames) turn.keep(frame);
    if (frames.some(isLargeValue)) return this.#announcements.offer(turn, bucket, origin, seqs);
    let bytes: Uint8Array | undefined;
    for (const id of this.#broadcast.targets(origin, from?.id, hops)) {
      const link = this.#core.links.get(id);
      if (!link || link.closing || link.refused.has(bucket.name)) continue;
      if (isKnown(link, bucket, origin, seqs)) continue;
      if (!hasPushRoom(link)) {
        link.flow.lagging = true;
        this.#core.counters.pushesDropped += count;
      } else {
        bytes ??= encodePush(frames, from && hops === 0 ? 0 : Math.min(hops + 1, MAX_HOPS));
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

const isLargeValue = ({ length, count }: Frame): boolean => length > EAGER_VALUE_BYTES && count === 1;

function encodePushes({ name }: Bucket, entries: readonly Entry[], hops: number): PushFrames[] {
  const frames: Frame[] = [];
  for (const part of parts(entries)) frames.push(Frame.of(name, part, hops));
  return groupIntoPushes(frames);
}

const seqsOf = (entries: readonly { seq: number }[]): Intervals =>
  fromAscending(entries.map(({ seq }) => seq));
