import { getRenewalIntervalMs, getSweepIntervalMs } from '../../model/security/retention.js';
import { listAdminsAhead, mayForgetKeys, sweepTrustStore } from '../../model/security/sweep-trust-store.js';
import { awaitsFirstSync, isForming } from '../../model/security/trust-history.js';
import { MAX_TOKENS, type TrustStore } from '../../model/security/trust-store.js';
import type { Link } from '../../protocol/link-state.js';
import type { BucketState } from '../core/bucket-state.js';
import { listClockOffsets } from '../core/clock-offset.js';
import type { Component, EventListeners } from '../core/component.js';
import { activeLinks, type ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { findMissingDots } from '../sync/remote-vectors.js';

/** A peer without other admins believes its own clock once that has run for this long without a jump. */
const STEADY_CLOCK_MS = 3_600_000;
/** A peer checks a new checkpoint this soon, so that the peers disagree about the members only briefly. */
const CHECKPOINT_DELAY_MS = 1_000;
/** The time that a new peer gets to fetch the trust records. */
const FIRST_SYNC_MS = 10_000;
/** The delay before the first attempt at an early sweep. It doubles after each attempt that has to wait. */
const EARLY_SWEEP_DELAY_MS = 250;

/** Runs `sweepTrustStore` periodically, while this peer is in sync and has a confirmed time. */
export class TrustSweeper implements Component {
  readonly name = 'trust-sweeper';
  readonly #core: ReplicaCore;
  readonly #store: TrustStore;
  readonly #bucket: BucketState;
  readonly #intervalMs: number;
  #sweepAt: number | undefined;
  #hasSwept = false;
  #earlyDelayMs = EARLY_SWEEP_DELAY_MS;
  /** The wall clock at the last wake-up, its lead over the monotonic clock, and since when it has had that lead. */
  #clock = { wall: 0, lead: Infinity, steadySince: 0 };
  /** Set while a neighbour has a newer checkpoint. */
  #behind: { warnAt: number } | undefined;
  /** The number of stored checkpoints, and whether another admin was ahead, at the last change of the store. */
  #seen = { checkpoints: 0, isBehind: false };

  readonly on: EventListeners = { trustChanged: (turn) => this.#onTrustChanged(turn) };

  constructor(core: ReplicaCore, store: TrustStore, bucket: BucketState) {
    this.#core = core;
    this.#store = store;
    this.#bucket = bucket;
    this.#intervalMs = getSweepIntervalMs(core.options.evictAfterMs);
    core.tables.register('tokens', MAX_TOKENS, () => store.state.tokenTable.countUnexpired(this.#clock.wall));
  }

  wake(turn: Turn): void {
    this.#readClock(turn);
    if (turn.now < this.nextWakeAt()) return;
    const hasJustStarted = this.#sweepAt === undefined;
    // The jitter lets one admin propose a checkpoint for all.
    this.#sweepAt = turn.now + this.#intervalMs * (1 + this.#core.random.float());
    if (!hasJustStarted) this.#sweep(turn);
    this.#scheduleEarlySweep(turn);
  }

  /**
   * A peer may stop before its first periodic sweep. Without an earlier one, it would never renew its presence
   * record, and the cluster would forget its key.
   */
  #scheduleEarlySweep({ now }: Turn): void {
    if (this.#hasSwept || this.#sweepAt === undefined) return;
    const earlyAt = now + this.#earlyDelayMs;
    if (this.#sweepAt <= earlyAt || !mayForgetKeys(this.#store.state)) return;
    this.#sweepAt = earlyAt;
    this.#earlyDelayMs *= 2;
  }

  nextWakeAt(): number {
    return this.#sweepAt ?? 0;
  }

  #onTrustChanged(turn: Turn): void {
    this.#scheduleEarlySweep(turn);
    const { state } = this.#store;
    const before = this.#seen;
    this.#seen = { checkpoints: state.checkpoints.size, isBehind: listAdminsAhead(state).length > 0 };
    const hasNewProposal = this.#seen.checkpoints > before.checkpoints;
    const hasFallenBehind = this.#seen.isBehind && !before.isBehind;
    if (hasNewProposal || hasFallenBehind) {
      this.#sweepAt &&= Math.min(this.#sweepAt, turn.now + CHECKPOINT_DELAY_MS);
    }
  }

  #readClock({ now, wall }: Turn): void {
    const clock = this.#clock;
    const lead = wall - now;
    if (Math.abs(lead - clock.lead) > this.#core.options.maxClockDriftMs) clock.steadySince = now;
    clock.lead = lead;
    clock.wall = wall;
  }

  #sweep(turn: Turn): void {
    const { evictAfterMs: retentionMs, temporary: isTemporary = false } = this.#core.options;
    const links = activeLinks(this.#core).filter(({ identity }) => identity !== undefined);
    const now = links.length > 0 ? this.#getConfirmedTime(turn) : this.#getLoneTime(turn);
    if (now === undefined || !this.#isSynced(turn, links)) return;
    if (this.#hasJustAdmitted(turn)) return;
    const linked = new Set(links.flatMap(({ identity }) => identity?.key ?? []));
    sweepTrustStore(this.#store, { now: Math.max(0, Math.floor(now)), retentionMs, linked, isTemporary });
    this.#hasSwept = true;
    this.#sendOwnRecords(turn, links);
    this.#catchUp(turn, links);
  }

  /** A new peer must receive the records that match its handshake, before a checkpoint discards them. */
  #hasJustAdmitted({ wall }: Turn): boolean {
    const { state, self } = this.#store;
    const waitMs = Math.min(FIRST_SYNC_MS, this.#intervalMs / 2);
    return state.listAdmissionsBy(self).some(({ statement: { at = 0 } }) => Math.abs(wall - at) < waitMs);
  }

  /** Returns a time that the local clock and the clock of a neighbour have both reached. */
  #getConfirmedTime(turn: Turn): number | undefined {
    const offsets = listClockOffsets(this.#core, turn);
    if (offsets.length === 0) return undefined;
    return turn.wall + Math.min(0, Math.max(...offsets));
  }

  #getLoneTime({ now, wall }: Turn): number | undefined {
    const { state } = this.#store;
    const hasOtherAdmins = [...state.members.keys()].some((key) => state.getRole(key) === 'admin');
    if (hasOtherAdmins) return undefined;
    const requiredMs = Math.min(STEADY_CLOCK_MS, this.#core.options.evictAfterMs);
    return now - this.#clock.steadySince >= requiredMs ? wall : undefined;
  }

  #isSynced({ now }: Turn, links: readonly Link[]): boolean {
    const { name } = this.#bucket;
    const sharing = links.filter(({ shared }) => shared.has(name));
    if (sharing.length > 0) {
      return sharing.some(
        (link) => link.completeVectors.has(name) && findMissingDots(link, this.#bucket).size === 0,
      );
    }
    // `TrustExchange` has no vectors. It sends all records when a link opens.
    const syncMs = Math.min(FIRST_SYNC_MS, this.#intervalMs);
    return links.length === 0 || links.some(({ openedAt }) => now - openedAt >= syncMs);
  }

  /**
   * A temporary peer does not write to the trust bucket, but must not be forgotten while it runs. A `member`
   * repeats the records that a neighbour may have skipped at its limit.
   */
  #sendOwnRecords(turn: Turn, links: readonly Link[]): void {
    const { state, self } = this.#store;
    const writesBucket = !this.#core.options.temporary && !state.isRestricted;
    if (writesBucket || !state.isAdmitted) return;
    const ids = state.all('peer').filter(({ statement }) => statement.subject === this.#core.self.peer);
    const own = [...ids, ...state.all('presence')].filter(({ by }) => by === self);
    const records = own.map(({ json }) => json);
    for (const link of links) turn.send(link, { type: 'trust', records });
  }

  /** Handles a checkpoint that a neighbour has adopted, and that this peer cannot confirm. */
  #catchUp(turn: Turn, links: readonly Link[]): void {
    const ahead = listAdminsAhead(this.#store.state);
    const link = links.find(({ identity }) => ahead.includes(identity?.key ?? ''));
    if (!link) {
      this.#behind = undefined;
      return;
    }
    const { evictAfterMs } = this.#core.options;
    const isJoining = isForming(this.#store, turn.wall) || awaitsFirstSync(this.#store);
    // The neighbour offers its checkpoint in the next handshake.
    if (isJoining && !this.#behind) turn.close(link, 'the security checkpoints differ');
    this.#behind ??= { warnAt: turn.now + evictAfterMs };
    if (turn.now < this.#behind.warnAt) return;
    this.#behind.warnAt = turn.now + getRenewalIntervalMs(evictAfterMs);
    const message = `the security checkpoint of ${link.hello?.name} contradicts the records of this peer. Compare getPeers at both. Then run invite there and join here, or evict that peer`;
    turn.log('warn', 'trust-checkpoint-refused', message, { peer: link.hello?.peer });
  }
}
