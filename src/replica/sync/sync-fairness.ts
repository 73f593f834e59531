import type { Link } from '../../protocol/link.js';
import type { PeerId } from '../../model/base/ids.js';
import { LruMap } from '../../model/base/lru-map.js';

/** However slow, nobody is judged before this, milliseconds: a large chunk takes long over a poor line. */
const GRACE_MS = 20_000;
/** What is slower than this on the whole is slow, bytes a second: an eighth of a line of 64 kbit/s. */
const MIN_BYTES_PER_SECOND = 1024;
/** However fast, others have their turn after this, milliseconds. */
const MAX_SYNC_MS = 120_000;

/** The delta or repair session that holds a bucket. Other neighbours wait until it ends. */
export interface ActiveSync {
  readonly link: Link;
  readonly startedAt: number;
  /** Rough bytes of what it has really brought us: what is merely said can be said for ever. */
  readonly receivedBytes: number;
  /** Others wait: whoever looks after it is to end it. */
  mustYield: boolean;
}

/**
 * Whether it should make room if others wait. If nobody does it may go on, however slow: an honest neighbour behind a poor
 * line, which we may have to share with other buckets, is better than none.
 */
export function findYieldReason(
  { startedAt, receivedBytes }: ActiveSync,
  now: number,
): 'slow' | 'long' | undefined {
  const ms = now - startedAt;
  if (ms < GRACE_MS) return undefined;
  if (receivedBytes * 1000 < MIN_BYTES_PER_SECOND * ms) return 'slow';
  return ms < MAX_SYNC_MS ? undefined : 'long';
}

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
 * Ranks the peers that failed to deliver a bucket, or were slow, behind all others for a while. It counts per
 * peer, because a peer can reconnect. It never excludes a peer, which may be the only source.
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
