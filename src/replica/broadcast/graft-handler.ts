import { getOrMake } from '../../model/base/get-or-make.js';
import type { OriginId } from '../../model/base/ids.js';
import type { Entry } from '../../model/entry.js';
import { atMost, type Intervals, pairs } from '../../model/vector/intervals.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Broadcast } from './broadcast-strategy.js';
import { BatchCutter } from '../../protocol/batch-size.js';
import { roughSize } from '../../protocol/rough-size.js';
import { Frame } from '../../protocol/frame/frame.js';
import { parts } from '../../protocol/frame/group.js';
import { MAX_EXACT_INTERVALS, TARGET_FRAME_BYTES } from '../../protocol/limits.js';
import { hasPushRoom, type Link } from '../../protocol/link.js';
import type { Graft, Prune } from '../../protocol/messages.js';
import { countWrites, encodePush, groupIntoPushes, listSeqs } from '../../protocol/push.js';
import type { Bucket } from '../core/bucket.js';
import { bucketOn, type Core } from '../core/core.js';
import { know } from '../sync/remote-vectors.js';
import { spend } from '../core/quotas.js';
import type { Turn } from '../core/turn.js';
import { vectorIn } from './recent.js';
import type { Sent } from './sent.js';

/** What a message costs as such, in rows of it. */
const ROWS_OF_A_GRAFT = 16;
/** Rows beyond the bound that weigh as a misdeed: to read them all is work too. */
const MUCH = 1_000;

/** What a link has asked for and not got yet. */
type Pending = Map<Bucket, VersionVector>;

/** Answers grafts, by pushes of what still stands, and heeds what the other side wants to be pushed. */
export class Answers {
  readonly #core: Core;
  readonly #broadcast: Broadcast;
  readonly #sent: Sent;
  readonly #pending = new Map<Link, Pending>();

  constructor(core: Core, broadcast: Broadcast, sent: Sent) {
    this.#sent = sent;
    this.#core = core;
    this.#broadcast = broadcast;
  }

  prune(turn: Turn, link: Link, { origins }: Prune): void {
    this.#core.counters.prunesReceived++;
    if (!this.#mayAsk(turn, link, origins.length)) return;
    const buckets = [...this.#core.buckets.values()];
    for (const origin of origins) {
      // Whoever makes origins up does not push out the trees of real ones.
      const isReal = buckets.some(({ vector }) => vector.get(origin).length > 0);
      if (isReal) this.#broadcast.prune(origin, link.id);
    }
  }

  graft(turn: Turn, link: Link, { buckets, eager }: Graft): void {
    this.#core.counters.graftsReceived++;
    const intervals = buckets.reduce((sum, [, vector]) => sum + vector.intervalCount(), 0);
    if (!this.#mayAsk(turn, link, intervals)) return;
    for (const [name, vector] of buckets) {
      const bucket = bucketOn(this.#core, link, name);
      if (!bucket) continue;
      if (eager) for (const [origin] of vector.entries()) this.#broadcast.graft(origin, link.id);
      this.owe(link, bucket, vector.intersect(bucket.vector));
    }
  }

  /** It counts; who asks for far too much is not heeded. */
  #mayAsk(turn: Turn, link: Link, rows: number): boolean {
    if (spend(link.quotas.grafts, turn.now, ROWS_OF_A_GRAFT + rows)) return true;
    turn.suspect(link, 'endless grafts and prunes', 1 + Math.floor(rows / MUCH));
    return false;
  }

  /** It is to be sent these. */
  owe(link: Link, bucket: Bucket, asked: VersionVector): void {
    if (asked.size === 0) return;
    const owed = vectorIn(
      getOrMake(this.#pending, link, () => new Map()),
      bucket,
    );
    if (owed.intervalCount() + asked.intervalCount() <= MAX_EXACT_INTERVALS) owed.merge(asked);
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const { quotas } of this.#pending.keys()) next = Math.min(next, quotas.answers.readyAt(now));
    return next;
  }

  /** Answers one frame of each link. The store must show everything that the vectors cover. */
  serve(turn: Turn): void {
    for (const [link, pending] of this.#pending) {
      const [first] = pending;
      // Who has no room has more under way than what it asks for: anti-entropy brings the rest.
      if (link.closing || !first || !hasPushRoom(link)) this.#pending.delete(link);
      else if (link.quotas.answers.readyAt(turn.now) <= turn.now)
        this.#serveOne(turn, link, pending, ...first);
    }
  }

  #serveOne(turn: Turn, link: Link, pending: Pending, bucket: Bucket, asked: VersionVector): void {
    const [first] = asked.entries();
    if (!first) return void pending.delete(bucket);
    const [origin, set] = first;
    const { entries, upTo } = this.#read(bucket, origin, set);
    asked.removeAll(origin, [set[0] as number, upTo]);
    // Also of what stands no more: else it would be looked for again and again.
    this.#sent.add(link, bucket, origin, atMost(set, upTo));
    for (const frames of groupIntoPushes(Array.from(parts(entries), (part) => Frame.of(bucket.name, part)))) {
      const [bytes, count] = [encodePush(frames, 0), countWrites(frames)];
      turn.sendBytes(link, bytes);
      know(link, bucket, origin, listSeqs(frames));
      link.traffic.pushesSent += count;
      this.#core.counters.pushesSent += count;
      link.quotas.answers.spend(turn.now, bytes.length);
    }
  }

  /**
   * Returns the current entries with these dots, ascending by seq, and the last seq that it examined. It
   * stops at the size of one frame, but never inside an atomic batch.
   */
  #read(bucket: Bucket, origin: OriginId, set: Intervals): { entries: Entry[]; upTo: number } {
    const { view } = this.#core;
    const entries: Entry[] = [];
    const cutter = new BatchCutter();
    let size = 0;
    for (const [lo, hi] of pairs(set)) {
      for (const entry of view.dots(bucket.name, origin, lo, hi, 'rising')) {
        size += roughSize(entry);
        const isFull = entries.length > 0 && size > TARGET_FRAME_BYTES;
        if (cutter.endsBefore(entries.at(-1), entry, isFull)) return { entries, upTo: entry.seq - 1 };
        entries.push(entry);
      }
    }
    return { entries, upTo: set[set.length - 1] as number };
  }
}
