import { getOrCreate } from '../../model/base/collections.js';
import type { WriterId } from '../../model/base/ids.js';
import type { Intervals } from '../../model/base/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link-state.js';
import type { BucketState } from '../core/bucket-state.js';

export type DotsByBucket = ReadonlyMap<BucketState, VersionVector>;

interface Slice {
  readonly dots: Map<BucketState, VersionVector>;
  readonly since: number;
  /** The arrival time of the last write in this time window. */
  until: number;
}

/** The versions of recently received writes, grouped into time windows by arrival time. */
export class RecentDots {
  readonly #slices: Slice[] = [];
  readonly #sliceMs: number;
  readonly #historyMs: number;

  /**
   * @param sliceMs the length of one time window
   * @param historyMs how long the time windows are kept
   */
  constructor(sliceMs: number, historyMs: number) {
    this.#sliceMs = sliceMs;
    this.#historyMs = historyMs;
  }

  add(now: number, bucket: BucketState, writerId: WriterId, seqs: Intervals): void {
    let last = this.#slices.at(-1);
    if (!last || now - last.since >= this.#sliceMs) {
      while (this.#slices[0] && now - this.#slices[0].since >= this.#historyMs) this.#slices.shift();
      last = { dots: new Map(), since: now, until: now };
      this.#slices.push(last);
    }
    last.until = now;
    getOrCreateVector(last.dots, bucket).addAll(writerId, seqs);
  }

  listBuckets(): Set<BucketState> {
    return new Set(this.#slices.flatMap(({ dots }) => [...dots.keys()]));
  }

  forget(bucket: BucketState): void {
    for (const { dots } of this.#slices) dots.delete(bucket);
  }

  /** Returns the versions of the writes in the time windows that end after `from` and no later than `to`. */
  between(from: number, to: number): DotsByBucket {
    const all = new Map<BucketState, VersionVector>();
    for (const { dots, until } of this.#slices) {
      if (until > from && until <= to) {
        for (const [bucket, vector] of dots) getOrCreateVector(all, bucket).merge(vector);
      }
    }
    return all;
  }
}

/** Returns the versions that the remote peer is not known to have. */
export function filterUnknown(link: Link, dots: DotsByBucket): DotsByBucket {
  const rest = new Map<BucketState, VersionVector>();
  for (const [bucket, vector] of dots) {
    if (!link.shared.has(bucket.name)) continue;
    const remoteVector = link.vectors.get(bucket.name);
    const unknown = remoteVector ? vector.minus(remoteVector) : vector;
    if (unknown.size > 0) rest.set(bucket, unknown);
  }
  return rest;
}

export const getOrCreateVector = (
  vectors: Map<BucketState, VersionVector>,
  bucket: BucketState,
): VersionVector => getOrCreate(vectors, bucket, () => new VersionVector());

/**
 * At least this many sent frames are remembered per link. That is enough, because lazy push resends only
 * recent writes, and a link carries fewer frames than this during the resend period.
 */
const MIN_TRACKED = 2_048;

interface SentFrame {
  readonly bucket: BucketState;
  readonly writerId: WriterId;
  readonly seqs: Intervals;
}

const createList = (): SentFrame[] => [];

/**
 * Remembers the frames recently sent on each link. An open link never loses a message, so these frames need
 * not be resent on the same link.
 */
export class SentFrames {
  readonly #frames = new WeakMap<Link, SentFrame[]>();

  add(link: Link, bucket: BucketState, writerId: WriterId, seqs: Intervals): void {
    const frames = getOrCreate(this.#frames, link, createList);
    if (frames.length === 2 * MIN_TRACKED) frames.splice(0, MIN_TRACKED);
    frames.push({ bucket, writerId, seqs });
  }

  forget(link: Link, bucket: BucketState): void {
    const frames = this.#frames.get(link) ?? [];
    const kept = frames.filter((frame) => frame.bucket !== bucket);
    this.#frames.set(link, kept);
  }

  /** Removes the versions that were already sent on the link. It modifies `dots` in place. */
  removeSent(link: Link, dots: DotsByBucket): void {
    const frames = this.#frames.get(link);
    if (!frames || dots.size === 0) return;
    for (const { bucket, writerId, seqs } of frames) {
      dots.get(bucket)?.removeAll(writerId, seqs);
    }
  }
}
