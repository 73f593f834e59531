/*
 * The causal dependencies of a write: the writes of other writers that its session had made or read.
 * Replication does not wait for them. Instead, a session that reads the write adds them to its token. This
 * is the explicit dependency tracking of Lloyd et al., "Don't Settle for Eventual" (COPS), 2011, with the
 * check moved from replication to reads.
 */
import type { WriterId } from './base/ids.js';
import type { Dependencies } from './entry-metadata.js';
import { VersionVector } from './vector/version-vector.js';

/** The maximum number of intervals in the dependencies of one write. It keeps them below 16 kB. */
export const MAX_DEPENDENCIES = 256;

/** Returns the first `MAX_DEPENDENCIES` intervals of a vector, or `undefined` if it is empty. */
export function toDependencies(dots: VersionVector): Dependencies | undefined {
  const rows: [WriterId, number, number][] = [];
  for (const [writerId, seqs] of dots.entries())
    for (let i = 0; i < seqs.length && rows.length < MAX_DEPENDENCIES; i += 2)
      rows.push([writerId, seqs[i] as number, seqs[i + 1] as number]);
  return rows.length > 0 ? rows : undefined;
}

/** Adds dependencies to `dots`, and returns `dots`. */
export function addDependencies(dots: VersionVector, after: Dependencies = []): VersionVector {
  for (const [writerId, lo, hi] of after) dots.add(writerId, lo, hi);
  return dots;
}

/**
 * Returns the dependencies of a write that builds on earlier entries, such as an increment or a renewal. The
 * write replaces those entries, so it takes over their dependencies. It omits the ones that this peer lacks,
 * because they may be lost, and a regularly renewed key would then block its readers permanently.
 */
export function inheritDependencies(
  own: Dependencies | undefined,
  earlier: readonly (Dependencies | undefined)[],
  local: VersionVector,
): Dependencies | undefined {
  if (earlier.every((after) => after === undefined)) return own;
  const dots = addDependencies(new VersionVector(), own);
  dots.merge(earlier.reduce(addDependencies, new VersionVector()).intersect(local));
  return toDependencies(dots);
}
