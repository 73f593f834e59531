/**
 * Decides whether a link is near or far. Writes wait only for near holders. See "Visible writes" in
 * docs/internals/gossip.md.
 *
 * Load can lengthen a round trip, but never shorten one. So one fast round trip proves that a link is near, and
 * slow ones count only in numbers. Until then, a new link is near, because waiting is the safe error.
 */
import { NEAR_RTT_MS } from '../model/base/supported-links.ts';

/**
 * Distance gives round trips a floor, whereas load scatters them. So a new link is far once this many of its
 * fastest round trips differ by at most the factor `spread`.
 */
const FLOOR = { roundTrips: 4, spread: 1.1 };
/** The slow round trips of a new link take this long together before it is far: with a floor, and without one. */
const MEASURING_MS = { withFloor: 500, withoutFloor: 10_000 };
/** A link that was near is far after this time without a fast round trip, and without a transfer to explain it. */
const NEAR_MEMORY_MS = 600_000;
/** A start or a catch-up may have caused the first verdict, so further pings follow, with gaps that double. */
const PROBE_GAP_MS = { first: 250, last: 4_000 };

export class LinkDistance {
  isFar = false;
  /** When the next round trip should start, ahead of the regular pings. */
  probeAt = Infinity;
  /** When a round trip was last fast, or had a reason to be slow. Absent until the first fast one. */
  #nearAt: number | undefined;
  /** The fastest of the slow round trips, in ascending order. */
  #fastestMs: number[] = [];
  #slowMs = 0;
  #probeGapMs = PROBE_GAP_MS.first;

  /** Whether the link is far, or has had only slow round trips. A transfer can delay the verdict for minutes. */
  get seemsFar(): boolean {
    return this.isFar || (this.#nearAt === undefined && this.#fastestMs.length > 0);
  }

  /** @param wasBusy whether a transfer has shared the link with this round trip */
  addSample(ms: number, now: number, wasBusy: boolean): void {
    this.probeAt = Infinity;
    if (ms < NEAR_RTT_MS) {
      this.isFar = false;
      this.#nearAt = now;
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
    this.#fastestMs = [...this.#fastestMs, ms].sort((a, b) => a - b).slice(0, FLOOR.roundTrips);
    this.#slowMs += ms;
    const measuringMs = this.#hasFloor() ? MEASURING_MS.withFloor : MEASURING_MS.withoutFloor;
    this.isFar ||= this.#fastestMs.length === FLOOR.roundTrips && this.#slowMs >= measuringMs;
    if (!this.isFar) {
      this.probeAt = now;
      return;
    }
    if (this.#probeGapMs > PROBE_GAP_MS.last) return;
    this.probeAt = now + this.#probeGapMs;
    if (!wasBusy) this.#probeGapMs *= 2;
  }

  #hasFloor(): boolean {
    const [fastestMs = 0] = this.#fastestMs;
    const lastMs = this.#fastestMs[FLOOR.roundTrips - 1] ?? Infinity;
    return lastMs <= FLOOR.spread * fastestMs;
  }
}
