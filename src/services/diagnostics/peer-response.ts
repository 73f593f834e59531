import { VersionVector } from '../../model/vector/version-vector.js';
import type { NodeSummary } from './report.js';
import { nodeSummary } from '../../contract/schemas/diagnostics.js';

/** A report that has come. */
export interface Heard extends Omit<NodeSummary, 'vectors' | 'clock'> {
  readonly vectors: ReadonlyMap<string, VersionVector>;
  /** By how much at least its clock is ahead of ours, milliseconds. */
  readonly lead: number;
}

/**
 * A clock is off only by what the way there and back cannot explain (Cristian, 1989): so good clocks are taken at their word.
 * @param askedAt and `now`: milliseconds since 1970.
 */
export const heardOf = ({ clock, vectors, ...rest }: NodeSummary, askedAt: number, now: number): Heard => ({
  ...rest,
  vectors: new Map(Object.entries(vectors).map(([bucket, rows]) => [bucket, new VersionVector(rows)])),
  lead: clock - Math.min(Math.max(clock, askedAt), now),
});

/** The same of what another has said; `undefined` where that is no report. */
export function hear(said: unknown, askedAt: number, now: number): Heard | undefined {
  const { data } = nodeSummary.safeParse(said);
  return data && heardOf(data, askedAt, now);
}
