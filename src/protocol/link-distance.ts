/**
 * Decides whether a link is near or far. Writes wait only for near holders. See "Visible writes" in
 * docs/internals/gossip.md.
 *
 * Load can lengthen a round trip, but never shorten one. So one fast round trip proves that a link is near, and
 * slow ones count only in numbers. Until then, a new link is near, because waiting is the safe error.
 */
import { NEAR_RTT_MS } from '../model/base/supported-links.ts';

/** A new link needs this many slow round trips to be far. */
const MIN_ROUND_TRIPS = 4;
/** Distance gives round trips a floor, whereas load scatters them. Half of them lie within this factor of a floor. */
const FLOOR_FACTOR = 1.1;
/** Even a heavy load lets some round trips of a near link take less than this. */
const LOADED_RTT_MS = 100;
/** How long a new link has only slow round trips before it is far, by the strength of their evidence. */
const MEASURING_MS = { withFloor: 500, longerThanLoad: 10_000, scattered: 60_000 };
/** Once a floor would have shown, pings pause for this share of the time so far. A minute then takes about 70. */
const PAUSE_SHARE = 1 / 16;
/** A link that was near is far after this time without a fast round trip, and without a transfer to explain it. */
const NEAR_MEMORY_MS = 600_000;
/** A start or a catch-up may have caused the first verdict, so further pings follow, with gaps that double. */
const PROBE_GAP_MS = { first: 250, last: 4_000 };

export class LinkDistance {
  isFar = false;
  /** Whether the previous link to the same peer was near. The transfer after a stall slows the first round trips. */
  followsNearLink = false;
  /** When the next round trip should start, ahead of the regular pings. */
  probeAt = Infinity;
  /** When a round trip was last fast, or had a reason to be slow. Absent until the first fast one. */
  #nearAt: number | undefined;
  /** The round trips of a new link until its first verdict. `MEASURING_MS` bounds their number. */
  readonly #firstMs: number[] = [];
  #startedAt: number | undefined;
  #probeGapMs = PROBE_GAP_MS.first;

  /** Whether the link is far, or only slow round trips to its peer are known. A transfer can delay the verdict for minutes. */
  get seemsFar(): boolean {
    return this.isFar || (!this.isKnownNear && this.#firstMs.length > 0);
  }

  get isKnownNear(): boolean {
    return !this.isFar && (this.#nearAt !== undefined || this.followsNearLink);
  }

  /** @param wasBusy whether a transfer has shared the link with this round trip */
  addSample(ms: number, now: number, wasBusy: boolean): void {
    this.probeAt = Infinity;
    if (ms < NEAR_RTT_MS) {
      this.isFar = false;
      this.#nearAt = now;
      this.#firstMs.length = 0;
    } else if (this.#nearAt === undefined) {
      this.#addFirstSample(ms, now, wasBusy);
    } else if (wasBusy) {
      this.#nearAt = now;
    } else if (now - this.#nearAt >= NEAR_MEMORY_MS) {
      this.isFar = true;
    }
  }

  /** Counts a round trip of a link that has never had a fast one. */
  #addFirstSample(ms: number, now: number, wasBusy: boolean): void {
    this.#startedAt ??= now - ms;
    const elapsedMs = now - this.#startedAt;
    if (!this.isFar) {
      this.#firstMs.push(ms);
      this.isFar = provesDistance(this.#firstMs, elapsedMs);
    }
    if (!this.isFar) {
      this.probeAt = elapsedMs < MEASURING_MS.withFloor ? now : now + PAUSE_SHARE * elapsedMs;
      return;
    }
    this.#firstMs.length = 0;
    if (this.#probeGapMs > PROBE_GAP_MS.last) return;
    this.probeAt = now + this.#probeGapMs;
    if (!wasBusy) this.#probeGapMs *= 2;
  }
}

/** Whether load is an unlikely cause of these slow round trips. */
function provesDistance(roundTripsMs: readonly number[], elapsedMs: number): boolean {
  if (roundTripsMs.length < MIN_ROUND_TRIPS) return false;
  const fastestMs = Math.min(...roundTripsMs);
  const atFloor = roundTripsMs.filter((ms) => ms <= FLOOR_FACTOR * fastestMs);
  const hasFloor = atFloor.length >= Math.max(MIN_ROUND_TRIPS, roundTripsMs.length / 2);
  if (hasFloor) return elapsedMs >= MEASURING_MS.withFloor;
  return elapsedMs >= (fastestMs >= LOADED_RTT_MS ? MEASURING_MS.longerThanLoad : MEASURING_MS.scattered);
}
