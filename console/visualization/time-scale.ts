import type { MapArrival } from './types.ts';

/**
 * The timeline compresses a gap between two arrivals only if the gap is longer than this. The gap must also
 * be more than twice as long as the preceding part of the timeline. Gaps that are already compressed do not
 * count towards the length of that part.
 */
const MIN_GAP_MS = 300;
/** The fraction of the timeline left free after the last arrival. */
const MARGIN = 0.05;

export interface TimeGap {
  readonly from: number;
  readonly to: number;
  readonly ms: number;
}

/**
 * Maps the arrival times of a write to positions from 0 to 1. Long gaps are compressed. Otherwise, after a
 * one-minute partition, the first 10 ms would be too narrow to see.
 */
export class TimeScale {
  /**
   * `moments` contains the arrival times in ascending order, starting with 0. `positions` contains the
   * timeline position of each of these times.
   */
  readonly moments: readonly number[];
  readonly positions: readonly number[];
  readonly gaps: readonly TimeGap[];
  /**
   * The length of the whole timeline in milliseconds, after long gaps between arrivals have been compressed.
   */
  readonly length: number;

  constructor(times: readonly number[]) {
    this.moments = [...new Set([0, ...times])].sort((a, b) => a - b);
    const steps: { ms: number; isGap: boolean }[] = [];
    let uncompressedMs = 0;
    let previousMoment = 0;
    for (const moment of this.moments) {
      const ms = moment - previousMoment;
      const isGap = ms > Math.max(MIN_GAP_MS, 2 * uncompressedMs);
      if (!isGap) uncompressedMs += ms;
      steps.push({ ms, isGap });
      previousMoment = moment;
    }

    // Each gap is drawn half as long as all uncompressed steps together.
    const gapLength = Math.max(1, uncompressedMs / 2);
    const offsets: number[] = [];
    let usedLength = 0;
    for (const { ms, isGap } of steps) {
      usedLength += isGap ? gapLength : ms;
      offsets.push(usedLength);
    }
    // The length is a divisor, so it must not be zero.
    if (usedLength === 0) usedLength = 1;
    this.length = usedLength / (1 - MARGIN);
    this.positions = offsets.map((offset) => offset / this.length);
    this.gaps = steps.flatMap(({ ms, isGap }, i) => {
      if (!isGap) return [];
      return { from: this.positions[i - 1] ?? 0, to: this.positions[i] ?? 0, ms };
    });
  }

  /** Converts a time to a position. An unknown time (`null`) maps to the end of the timeline. */
  toPosition(ms: number | null): number {
    return ms === null ? 1 : interpolate(this.moments, this.positions, ms);
  }

  toTime(position: number): number {
    return interpolate(this.positions, this.moments, position);
  }
}

function interpolate(xs: readonly number[], ys: readonly number[], x: number): number {
  const next = xs.findIndex((candidate) => candidate > x);
  // Outside the range of `xs`, use the nearest end.
  if (next === -1) return ys.at(-1) ?? 0;
  if (next === 0) return ys[0] ?? 0;
  const x0 = xs[next - 1] as number;
  const x1 = xs[next] as number;
  const y0 = ys[next - 1] as number;
  const y1 = ys[next] as number;
  return y0 + ((y1 - y0) * (x - x0)) / (x1 - x0);
}

/**
 * One hop of a write. `start` and `end` are the timeline positions at which the write was sent and received.
 */
export interface HopSegment extends MapArrival {
  readonly start: number;
  readonly end: number;
}

export function buildHopSegments(arrivals: readonly MapArrival[], scale: TimeScale): HopSegment[] {
  const times = new Map<string | null, number | null>(arrivals.map(({ peer, ms }) => [peer, ms]));
  return arrivals.map((arrival) => {
    const { from, ms } = arrival;
    const sentMs = arrival.sentMs ?? times.get(from) ?? ms;
    return { ...arrival, start: scale.toPosition(sentMs), end: scale.toPosition(ms) };
  });
}
