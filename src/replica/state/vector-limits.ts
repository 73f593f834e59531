import { atMost, highest } from '../../model/vector/intervals.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import { MAX_EXACT_INTERVALS, MAX_ORIGINS } from '../../protocol/limits.js';

/** Intervals that a vector may have beside one for each origin. */
const MAX_GAPS = 2 * MAX_EXACT_INTERVALS;

/** Whether a vector has so many gaps that exact dots are to leave no more of them. */
export const isFragmented = (vector: VersionVector): boolean =>
  vector.intervalCount() > MAX_EXACT_INTERVALS + vector.size;

/**
 * What another peer claims is kept, and told to others: it must not make a vector outgrow the messages that carry it.
 * Claims of sound peers fill gaps; two vectors at their bounds are together within twice of them. What origins there is room
 * for is another matter, see `enforceWriterLimit`.
 * @throws MalformedMessage
 */
export function checkVectorGrowth(vector: VersionVector, more: VersionVector): void {
  if (more.size > MAX_ORIGINS) throw new MalformedMessage('claims of too many origins');
  if (vector.intervalCount() + more.intervalCount() <= MAX_GAPS + vector.size) return;
  const whole = vector.clone();
  whole.merge(more);
  if (whole.intervalCount() - whole.size > MAX_GAPS)
    throw new MalformedMessage('claims that leave too many gaps');
}

/**
 * What to raise a floor by that is to name dots which are covered and gone. Where it is full of gaps: all that is covered of
 * their origins up to them. A floor may name whatever its vector covers; the worst of it is that others compare once more.
 */
export function widenGcWatermark(
  gcWatermark: VersionVector,
  dots: VersionVector,
  vector: VersionVector,
): VersionVector {
  if (!isFragmented(gcWatermark)) return dots;
  const wider = dots.clone();
  for (const [origin, set] of dots.entries()) wider.addAll(origin, atMost(vector.get(origin), highest(set)));
  return wider;
}
