import type { PeerId } from '../../model/base/ids.js';
import { LruMap } from '../../model/base/lru-map.js';
import type { Link } from '../../protocol/link.js';

/** Who has failed once stands back for this long, milliseconds; twice as long each further time, up to the longest. */
const FIRST_BACKOFF_MS = 60_000;
const MAX_BACKOFF_MS = 960_000;
/** Failures count for this long after the time of standing back is over, milliseconds. */
const FAILURE_TTL_MS = 3_600_000;
/** Peers that are remembered, at least: those that failed last. */
const MIN_TRACKED = 512;

interface BackoffState {
  readonly failures: number;
  readonly until: number;
}

/**
 * The peers that were asked for a bucket's data and brought nothing, or kept others waiting: for a while they are asked
 * after all others. By peer, as whoever fails could dial again. Nobody is left out: what only they have is still had.
 */
export class PeerBackoff {
  readonly #byPeer = new LruMap<PeerId, BackoffState>(MIN_TRACKED);

  add({ hello }: Link, now: number): void {
    if (!hello) return;
    const failures = this.#countFailures(hello.peer, now) + 1;
    const until = now + Math.min(FIRST_BACKOFF_MS * 2 ** (failures - 1), MAX_BACKOFF_MS);
    this.#byPeer.set(hello.peer, { failures, until });
  }

  #countFailures(peer: PeerId, now: number): number {
    const known = this.#byPeer.get(peer);
    return known && now < known.until + FAILURE_TTL_MS ? known.failures : 0;
  }

  /** How far back the peer stands now: its failures, 0 when its time is over. */
  rank({ hello }: Link, now: number): number {
    const known = hello && this.#byPeer.get(hello.peer);
    return known && now < known.until ? known.failures : 0;
  }
}
