import type { Arrival } from './model.js';
import type { TimeScale } from './time-scale.js';

/** An arrival, with the places on the time line where it left and where it came. */
export interface Leg extends Arrival {
  readonly left: number;
  readonly came: number;
}

export function legsOf(arrivals: readonly Arrival[], scale: TimeScale): Leg[] {
  const times = new Map<string | null, number | null>(arrivals.map(({ peer, ms }) => [peer, ms]));
  return arrivals.map((arrival) => {
    const { from, ms, sentMs = times.get(from) ?? ms } = arrival;
    return { ...arrival, left: scale.placeOf(sentMs), came: scale.placeOf(ms) };
  });
}
