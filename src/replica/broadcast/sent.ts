import { getOrCreate } from '../../model/base/get-or-make.js';
import type { OriginId } from '../../model/base/ids.js';
import type { Intervals } from '../../model/vector/intervals.js';
import type { Link } from '../../protocol/link.js';
import type { BucketState } from '../core/bucket.js';
import type { DotsByBucket } from './recent.js';

/** Frames that are remembered of a link, at least: more than go over one while news is young. */
const MIN_TRACKED = 2_048;

interface SentFrame {
  readonly bucket: BucketState;
  readonly origin: OriginId;
  readonly seqs: Intervals;
}

const none = (): SentFrame[] => [];

/** What has lately gone over each link: on a link nothing is lost without its end, so it never has to go there again. */
export class SentFrames {
  readonly #frames = new WeakMap<Link, SentFrame[]>();

  add(link: Link, bucket: BucketState, origin: OriginId, seqs: Intervals): void {
    const frames = getOrCreate(this.#frames, link, none);
    if (frames.length === 2 * MIN_TRACKED) frames.splice(0, MIN_TRACKED);
    frames.push({ bucket, origin, seqs });
  }

  /** What of this news has not gone over the link. */
  without(link: Link, dots: DotsByBucket): DotsByBucket {
    for (const { bucket, origin, seqs } of dots.size > 0 ? (this.#frames.get(link) ?? []) : [])
      dots.get(bucket)?.removeAll(origin, seqs);
    return dots;
  }
}
