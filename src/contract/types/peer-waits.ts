import type { AbortOption } from './options.ts';

/** The options of `whenReady` and `whenSynced`. */
export interface WaitOptions extends AbortOption {
  /** The time limit in milliseconds. Default: none. */
  readonly timeoutMs?: number | undefined;
}

/** The waits of an embedded or shared peer. With `openShared`, they continue during a takeover. */
export interface PeerWaits {
  /**
   * Resolves when the peer is ready, as `/readyz` reports. Await it before you listen, or else reads wait for
   * the catch-up.
   *
   * The peer is ready once it has fetched the writes of the peers that it can reach, and has caught up as a
   * voter. Unreachable peers and a missing leader delay that by 10 seconds, or by 2 if no peer responds. A
   * new peer waits without a limit for a peer that is not new or, in a new cluster, for all its `peers`.
   * @throws `TIMEOUT`, with the awaited peers in `details.waitingFor`; `CLOSED`
   */
  whenReady(options?: WaitOptions): Promise<void>;
  /**
   * Resolves when the peer is ready, and it and each peer that it can reach have each other's writes from
   * before the call. A peer that knows others, but reaches none, waits for a link.
   * @throws `TIMEOUT`, with the awaited peers in `details.waitingFor`; `CLOSED`
   */
  whenSynced(options?: WaitOptions): Promise<void>;
}
