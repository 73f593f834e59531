import { getOrMake } from '../../model/base/get-or-make.js';
import type { OriginId } from '../../model/base/ids.js';
import type { Intervals } from '../../model/vector/intervals.js';
import type { Link } from '../../protocol/link.js';
import type { Bucket } from '../core/bucket.js';
import type { News } from './recent.js';

/** Frames that are remembered of a link, at least: more than go over one while news is young. */
const REMEMBERED = 2_048;

interface Frame {
  readonly bucket: Bucket;
  readonly origin: OriginId;
  readonly seqs: Intervals;
}

const none = (): Frame[] => [];

/** What has lately gone over each link: on a link nothing is lost without its end, so it never has to go there again. */
export class Sent {
  readonly #frames = new WeakMap<Link, Frame[]>();

  add(link: Link, bucket: Bucket, origin: OriginId, seqs: Intervals): void {
    const frames = getOrMake(this.#frames, link, none);
    if (frames.length === 2 * REMEMBERED) frames.splice(0, REMEMBERED);
    frames.push({ bucket, origin, seqs });
  }

  /** What of this news has not gone over the link. */
  without(link: Link, news: News): News {
    for (const { bucket, origin, seqs } of news.size > 0 ? (this.#frames.get(link) ?? []) : [])
      news.get(bucket)?.removeAll(origin, seqs);
    return news;
  }
}
