import { VersionVector } from '../../data/version-vector.js';
import type { Report } from './report.js';
import { report } from './schemas.js';

/** A report that has come. */
export interface Heard extends Omit<Report, 'vectors' | 'clock'> {
  readonly vectors: ReadonlyMap<string, VersionVector>;
  /** By how much at least its clock is ahead of ours, milliseconds. */
  readonly lead: number;
}

/**
 * A clock is off only by what the way there and back cannot explain (Cristian, 1989): so good clocks are taken at their word.
 * @param askedAt and `now`: milliseconds since 1970. @returns `undefined` of what is no report
 */
export function hear(said: unknown, askedAt: number, now: number): Heard | undefined {
  const { data } = report.safeParse(said);
  if (!data) return undefined;
  const { clock, vectors, ...rest } = data;
  return {
    ...rest,
    vectors: new Map(Object.entries(vectors).map(([bucket, rows]) => [bucket, new VersionVector(rows)])),
    lead: clock - Math.min(Math.max(clock, askedAt), now),
  };
}
