/** One item of the option `cache`: keys that the client keeps in its own memory. See docs/guides/caching.md. */
export interface CacheRule {
  /** The keys that start with this text. `''` selects the whole bucket. Two rules must not overlap. */
  readonly prefix: string;
  /** A bucket with the policy `lww`, `record` or `leader`. Default: `default`. */
  readonly bucket?: string | undefined;
  /**
   * The memory for these keys. Default: 32 MiB. An entry counts two bytes for each character of its key, value
   * and tags, and 512 more. The least recently used entries are evicted first.
   */
  readonly maxBytes?: number | undefined;
}

/** The state of the client-side cache for one {@link CacheRule}. The counters start when the client opens. */
export interface CacheStats {
  readonly bucket: string;
  readonly prefix: string;
  /** False while the feed of invalidations is down or behind. The cache is then empty, and every read is a miss. */
  readonly isActive: boolean;
  /** The reads that were served from memory. */
  readonly hits: number;
  /** The reads that went to a peer, apart from those that always bypass the cache. */
  readonly misses: number;
  /** The entries that were removed to stay within `maxBytes`. */
  readonly evictions: number;
  /** The number of cached keys, including those that are known to be absent. */
  readonly entries: number;
  /** The size of the entries, counted as for `maxBytes`. */
  readonly bytes: number;
}
