import type { RumeurError } from '../../model/base/errors.ts';
import type { Database } from '../database.ts';
import type { CacheRule } from './cache.ts';
import type { PeerWaits } from './peer-waits.ts';

/** The result of `openShared`. */
export interface SharedDatabase extends Database, PeerWaits {}

/** The options of `openShared`. They may differ between calls and between processes. */
export interface OpenSharedOptions {
  /** The time limit of each call in milliseconds, including any wait for a takeover. Default 10,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether this process may run the peer. Default `true`. Pass `false` if it blocks its event loop, which
   * would delay all processes.
   */
  readonly canOwn?: boolean | undefined;
  /** Whether a call rejects at once with `PEER_UNREACHABLE`, instead of waiting for a takeover. Default `false`. */
  readonly failFast?: boolean | undefined;
  /**
   * The keys whose `get`, `entry` and `has` are served from this process's memory, such as `[{ prefix: 'page:' }]`.
   * Default: none. The client reads its own writes at once, and those of others shortly afterwards. Opening fails
   * with `FORBIDDEN`, `BUCKET_UNKNOWN` or `UNSUPPORTED_BY_POLICY` if a rule cannot work. See docs/guides/caching.md.
   */
  readonly cache?: readonly CacheRule[] | undefined;
  /**
   * Receives the problems that fail no call: a failed takeover, which is retried; a new owner with another
   * config; and the warnings of `connect`. Default: `console.warn`.
   */
  readonly onWarning?: ((error: RumeurError) => void) | undefined;
}
