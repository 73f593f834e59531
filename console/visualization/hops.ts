import type { WriteArrival } from './model.js';
import type { TimeScale } from './time-scale.js';

/** An arrival, with the places on the time line where it left and where it came. */
export interface HopSegment extends WriteArrival {
  readonly left: number;
  readonly came: number;
}

export function buildHopSegments(arrivals: readonly WriteArrival[], scale: TimeScale): HopSegment[] {
  const times = new Map<string | null, number | null>(arrivals.map(({ peer, ms }) => [peer, ms]));
  return arrivals.map((arrival) => {
    const { from, ms, sentMs = times.get(from) ?? ms } = arrival;
    return { ...arrival, left: scale.toPosition(sentMs), came: scale.toPosition(ms) };
  });
}
