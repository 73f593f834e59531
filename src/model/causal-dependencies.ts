/*
 * The causal dependencies of a write: the writes of other writers that its session had made or read.
 * Replication does not wait for them. Instead, a session that reads the write adds them to its token. This
 * is the explicit dependency tracking of Lloyd et al., "Don't Settle for Eventual" (COPS), 2011, with the
 * check moved from replication to reads.
 */
import type { WriterId } from './base/ids.js';
import type { Dependencies, EntryMeta } from './entry-metadata.js';
import type { Dot } from './vector/dot.js';
import { VersionVector } from './vector/version-vector.js';

/** The maximum number of intervals in the dependencies of one write. It keeps them below 16 kB. */
export const MAX_DEPENDENCIES = 256;

export type CausalMeta = Pick<EntryMeta, 'after' | 'inherited'>;

/** Returns the first `MAX_DEPENDENCIES` intervals of a vector, or `undefined` if it is empty. */
export function toDependencies(dots: VersionVector): Dependencies | undefined {
  const rows: [WriterId, number, number][] = [];
  for (const [writerId, seqs] of dots.entries()) {
    for (let i = 0; i < seqs.length && rows.length < MAX_DEPENDENCIES; i += 2) {
      rows.push([writerId, seqs[i] as number, seqs[i + 1] as number]);
    }
  }
  return rows.length > 0 ? rows : undefined;
}

export function addDependencies(dots: VersionVector, after: Dependencies = []): void {
  for (const [writerId, lo, hi] of after) dots.add(writerId, lo, hi);
}

export function fromDependencies(after: Dependencies | undefined): VersionVector {
  const dots = new VersionVector();
  addDependencies(dots, after);
  return dots;
}

/**
 * Returns the dependencies of a write that replaces earlier increments or renewals. It inherits their
 * dependencies, except those that this peer has not received.
 */
export function inheritDependencies(
  own: Dependencies | undefined,
  earlier: readonly (Dependencies | undefined)[],
  local: VersionVector,
): Dependencies | undefined {
  if (earlier.every((after) => after === undefined)) return own;
  const dots = fromDependencies(own);
  const inherited = new VersionVector();
  for (const after of earlier) addDependencies(inherited, after);
  dots.merge(inherited.intersect(local));
  return toDependencies(dots);
}

/**
 * Returns the dependencies of a TTL renewal. `after` has two parts, and `inherited` is the length of the first:
 *
 * 1. The original write of the value, and all of its dependencies, even those that this peer lacks.
 * 2. The dependencies of this renewal and of earlier renewals.
 *
 * The parts stay separate, because a reader uses the original write to decide whether the first part is lost.
 */
export function buildRenewalDependencies(
  own: Dependencies | undefined,
  renewed: Dot & { readonly meta?: CausalMeta | undefined },
  writerId: WriterId,
  local: VersionVector,
): CausalMeta | undefined {
  const { after = [], inherited } = renewed.meta ?? {};
  // Readers infer the earlier writes of the same writer.
  if (renewed.writerId === writerId && after.length === 0) return own ? { after: own } : undefined;
  if (inherited === undefined || after.length === 0) {
    // `renewed` counts as the original write of the value. The row has its writer's writes from 1 up to it.
    const original = [renewed.writerId, 1, renewed.seq] as const;
    return joinDependencies([original, ...after], own);
  }
  const ofValue = after.slice(0, inherited);
  const ofEarlierRenewals = after.slice(inherited);
  const ofRenewals = inheritDependencies(own, [ofEarlierRenewals], local);
  return joinDependencies(ofValue, ofRenewals);
}

function joinDependencies(ofValue: Dependencies, ofRenewals: Dependencies = []): CausalMeta {
  const after = [...ofValue, ...ofRenewals].slice(0, MAX_DEPENDENCIES);
  return { after, inherited: Math.min(ofValue.length, MAX_DEPENDENCIES) };
}
