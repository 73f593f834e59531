import {
  getSweepIntervalMs,
  listDeadRecords,
  purgeEndedTokens,
} from '../../model/security/sweep-trust-store.ts';
import { MAX_PERMANENT_PEERS, MAX_TOKENS, type TrustStore } from '../../model/security/trust-store.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { listClockOffsets } from '../core/clock-offset.ts';
import type { Component } from '../core/component.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';

/** A peer without other members trusts its own clock after that clock has run for this long without a jump. */
const STEADY_CLOCK_MS = 3_600_000;

/** Periodically purges the ended tokens, and discards the trust records that have no effect. */
export class TrustSweeper implements Component {
  readonly name = 'trust-sweeper';
  readonly #core: ReplicaCore;
  readonly #store: TrustStore;
  readonly #bucket: BucketState;
  readonly #intervalMs: number;
  #sweepAt: number | undefined;
  /** The wall clock at the last wake-up, its lead over the monotonic clock, and since when it has had that lead. */
  #clock = { wall: 0, lead: Infinity, steadySince: 0 };

  constructor(core: ReplicaCore, store: TrustStore, bucket: BucketState) {
    this.#core = core;
    this.#store = store;
    this.#bucket = bucket;
    this.#intervalMs = getSweepIntervalMs(core.options.evictAfterMs);
    core.tables.register('tokens', MAX_TOKENS, () => store.state.tokenTable.countUnexpired(this.#clock.wall));
    core.tables.register('permanent_peers', MAX_PERMANENT_PEERS, () => store.state.admittedCount);
  }

  wake(turn: Turn): void {
    this.#readClock(turn);
    if (turn.now < this.nextWakeAt()) return;
    const hasJustStarted = this.#sweepAt === undefined;
    // The jitter lets one peer sign a purge for all.
    this.#sweepAt = turn.now + this.#intervalMs * (1 + this.#core.random.float());
    if (!hasJustStarted) this.#sweep(turn);
  }

  nextWakeAt(): number {
    return this.#sweepAt ?? 0;
  }

  #readClock({ now, wall }: Turn): void {
    const clock = this.#clock;
    const lead = wall - now;
    if (Math.abs(lead - clock.lead) > this.#core.options.maxClockDriftMs) clock.steadySince = now;
    clock.lead = lead;
    clock.wall = wall;
  }

  #sweep(turn: Turn): void {
    const { evictAfterMs, temporary } = this.#core.options;
    const now = this.#findSafeTime(turn);
    // The records of a temporary peer stay local, so its purges would make it differ from the members.
    if (now !== undefined && !temporary) purgeEndedTokens(this.#store, now, evictAfterMs);
    this.#store.discard(listDeadRecords(this.#store.state));
  }

  /** Returns a time that is not ahead of the true time, or `undefined` if this peer may lack records. */
  #findSafeTime(turn: Turn): number | undefined {
    const { name } = this.#bucket;
    const links = activeLinks(this.#core).filter(({ shared }) => shared.has(name));
    if (links.length === 0) return this.#getLoneTime(turn);
    const isSynced = links.some(
      (link) => link.completeVectors.has(name) && findMissingDots(link, this.#bucket).size === 0,
    );
    return isSynced ? this.#getConfirmedTime(turn) : undefined;
  }

  /** Returns a time that the local clock and the clock of a neighbour have both reached. */
  #getConfirmedTime(turn: Turn): number | undefined {
    const offsets = listClockOffsets(this.#core, turn);
    if (offsets.length === 0) return undefined;
    return turn.wall + Math.min(0, Math.max(...offsets));
  }

  #getLoneTime({ now, wall }: Turn): number | undefined {
    if (this.#store.state.trustedKeys.size > 0) return undefined;
    const requiredMs = Math.min(STEADY_CLOCK_MS, this.#core.options.evictAfterMs);
    return now - this.#clock.steadySince >= requiredMs ? wall : undefined;
  }
}
