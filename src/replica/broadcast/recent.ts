import { getOrMake } from '../../model/base/get-or-make.js';
import type { OriginId } from '../../model/base/ids.js';
import type { Intervals } from '../../model/vector/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link.js';
import type { Bucket } from '../core/bucket.js';

export type News = ReadonlyMap<Bucket, VersionVector>;

interface Slice {
  readonly news: Map<Bucket, VersionVector>;
  readonly since: number;
  /** When the last of it came. */
  until: number;
}

/** What has come in of late, and when. */
export class Recent {
  #slices: Slice[] = [];
  readonly #sliceMs: number;
  readonly #rememberedMs: number;

  /** @param sliceMs what comes within this time is remembered together; @param rememberedMs for how long */
  constructor(sliceMs: number, rememberedMs: number) {
    this.#sliceMs = sliceMs;
    this.#rememberedMs = rememberedMs;
  }

  add(now: number, bucket: Bucket, origin: OriginId, seqs: Intervals): void {
    let last = this.#slices.at(-1);
    if (!last || now - last.since >= this.#sliceMs) {
      this.#slices = this.#slices.filter(({ since }) => now - since < this.#rememberedMs);
      this.#slices.push((last = { news: new Map<Bucket, VersionVector>(), since: now, until: now }));
    }
    last.until = now;
    vectorIn(last.news, bucket).addAll(origin, seqs);
  }

  /** What came after `from`, and a moment before perhaps, up to `to`. */
  between(from: number, to: number): News {
    const all = new Map<Bucket, VersionVector>();
    for (const { news, until } of this.#slices)
      if (until > from && until <= to)
        for (const [bucket, vector] of news) vectorIn(all, bucket).merge(vector);
    return all;
  }
}

/** What of this the other side of a link is not known to have. */
export function unknownTo(link: Link, news: News): News {
  const rest = new Map<Bucket, VersionVector>();
  for (const [bucket, vector] of news) {
    if (link.refused.has(bucket.name)) continue;
    const known = link.vectors.get(bucket.name);
    const unknown = known ? vector.minus(known) : vector;
    if (unknown.size > 0) rest.set(bucket, unknown);
  }
  return rest;
}

export const vectorIn = (vectors: Map<Bucket, VersionVector>, bucket: Bucket): VersionVector =>
  getOrMake(vectors, bucket, () => new VersionVector());
