import QuickLRU from 'quick-lru';
import { getProgressAt, type Link } from '../../protocol/link-state.ts';
import { type Backoff, getBackoffMs } from '../../model/base/backoff.ts';
import type { PeerId } from '../../model/base/ids.ts';

/**
 * A sync is not interrupted within this time after its start, or after the last part of a slow message. The
 * chunks in flight would be lost, and another source may be behind the same slow link.
 */
const GRACE_MS = 20_000;
/**
 * A sync counts as slow if its average transfer rate is below this value, which is one eighth of the capacity
 * of a 64 kbit/s link.
 */
const MIN_BYTES_PER_SECOND = 1024;
/** After this long, even a fast sync must give way to waiting neighbours. */
const MAX_SYNC_MS = 120_000;

/**
 * The delta or repair session that is currently running for a bucket. Syncs from other neighbours must wait
 * until it ends.
 */
export interface ActiveSync {
  readonly link: Link;
  readonly startedAt: number;
  /**
   * The approximate number of useful bytes received. Version vector updates that carry no entries ("claims")
   * are not counted, because a peer could fake progress by sending them forever.
   */
  readonly receivedBytes: number;
  /**
   * Set when this sync must give way to other neighbours. The component that runs the sync must then end it.
   */
  mustYield: boolean;
}

/**
 * Returns why a sync should give way to waiting neighbours, or `undefined` if it may continue. The caller
 * acts on the result only if another neighbour is waiting, because a slow source is better than no source.
 */
export function findYieldReason(
  { link, startedAt, receivedBytes }: ActiveSync,
  now: number,
): 'slow' | 'long' | undefined {
  if (now - getProgressAt(link, startedAt) < GRACE_MS) return undefined;
  const ms = now - startedAt;
  const minBytes = (MIN_BYTES_PER_SECOND * ms) / 1000;
  if (receivedBytes < minBytes) return 'slow';
  return ms < MAX_SYNC_MS ? undefined : 'long';
}

const FAILURE_BACKOFF: Backoff = { firstMs: 60_000, maxMs: 960_000 };
/** Failures are remembered for this long after the backoff has ended. */
const FAILURE_TTL_MS = 3_600_000;
/** The minimum number of peers whose sync failures are remembered. */
const MIN_TRACKED = 512;

interface BackoffState {
  readonly failures: number;
  readonly until: number;
}

/**
 * Temporarily lowers the priority of peers that were slow or failed to deliver a bucket's writes. Failures
 * are tracked per peer instead of per link, so that reconnecting does not reset them. A peer is never
 * excluded completely, because it may be the only source.
 */
export class PeerBackoff {
  readonly #byPeer = new QuickLRU<PeerId, BackoffState>({ maxSize: MIN_TRACKED });

  add({ hello }: Link, now: number): void {
    if (!hello) return;
    const failures = this.#countFailures(hello.peer, now) + 1;
    const until = now + getBackoffMs(FAILURE_BACKOFF, failures);
    this.#byPeer.set(hello.peer, { failures, until });
  }

  #countFailures(peer: PeerId, now: number): number {
    const backoff = this.#byPeer.get(peer);
    return backoff && now < backoff.until + FAILURE_TTL_MS ? backoff.failures : 0;
  }

  /**
   * Returns a peer's rank: its failure count while its backoff lasts, and 0 otherwise. Peers with a lower
   * rank are preferred.
   */
  rank({ hello }: Link, now: number): number {
    const backoff = hello && this.#byPeer.get(hello.peer);
    return backoff && now < backoff.until ? backoff.failures : 0;
  }
}
