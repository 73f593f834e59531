import type { MapArrival } from './types.js';

/** A silence is cut short where it is longer than this, milliseconds, and than twice all that came before it. */
const MIN_GAP_MS = 300;
/** Of the whole line, what the last arrival leaves free. */
const MARGIN = 0.05;

export interface TimeGap {
  readonly from: number;
  readonly to: number;
  readonly ms: number;
}

/** Lays the moments of a write out on a line from 0 to 1. A minute behind a cut must not squeeze the 10 ms before it into a dot. */
export class TimeScale {
  /** The moments, rising from 0, and their places. */
  readonly moments: readonly number[];
  readonly positions: readonly number[];
  readonly gaps: readonly TimeGap[];
  /** Milliseconds that the whole line stands for, outside of silences. */
  readonly length: number;

  constructor(times: readonly number[]) {
    this.moments = [...new Set([0, ...times])].sort((a, b) => a - b);
    const steps = this.moments.map((ms, i) => ms - (this.moments[i - 1] ?? 0));
    let busy = 0;
    const areSilent = steps.map((step) => {
      const isSilent = step > Math.max(MIN_GAP_MS, 2 * busy);
      if (!isSilent) busy += step;
      return isSilent;
    });
    let end = 0;
    const ends = steps.map((step, i) => (end += areSilent[i] ? Math.max(1, busy / 2) : step));
    this.length = (end || 1) / (1 - MARGIN);
    this.positions = ends.map((at) => at / this.length);
    this.gaps = steps.flatMap((ms, i) =>
      areSilent[i] ? { from: this.positions[i - 1] ?? 0, to: this.positions[i] ?? 0, ms } : [],
    );
  }

  /** What has no time is at the end. */
  toPosition(ms: number | null): number {
    return ms === null ? 1 : interpolate(this.moments, this.positions, ms);
  }

  toTime(position: number): number {
    return interpolate(this.positions, this.moments, position);
  }
}

function interpolate(xs: readonly number[], ys: readonly number[], x: number): number {
  const next = xs.findIndex((one) => one > x);
  if (next <= 0) return ys.at(next) ?? 0;
  const [x0 = 0, x1 = 0, y0 = 0, y1 = 0] = [xs[next - 1], xs[next], ys[next - 1], ys[next]];
  return y0 + ((y1 - y0) * (x - x0)) / (x1 - x0);
}

/** An arrival, with the places on the time line where it left and where it came. */
export interface HopSegment extends MapArrival {
  readonly left: number;
  readonly came: number;
}

export function buildHopSegments(arrivals: readonly MapArrival[], scale: TimeScale): HopSegment[] {
  const times = new Map<string | null, number | null>(arrivals.map(({ peer, ms }) => [peer, ms]));
  return arrivals.map((arrival) => {
    const { from, ms, sentMs = times.get(from) ?? ms } = arrival;
    return { ...arrival, left: scale.toPosition(sentMs), came: scale.toPosition(ms) };
  });
}
