/** Orders the admins by seniority. See "Seniority" in docs/internals/security.md. */
import type { ClusterRoot, StatementOf } from './trust-statement-schemas.js';

type AdmissionsBy = ReadonlyMap<string, readonly { readonly statement: StatementOf<'admit'> }[]>;

/** Returns the root that was admitted first. */
export function findOldestRoot(roots: readonly (ClusterRoot | undefined)[]): ClusterRoot | undefined {
  const [oldest] = roots.filter((root) => root !== undefined).sort(compareRoots);
  return oldest;
}

function compareRoots(a: ClusterRoot, b: ClusterRoot): number {
  if (a.at !== b.at) return a.at - b.at;
  return a.key < b.key ? -1 : 1;
}

/**
 * Returns the rank of each admin that a chain of admissions reaches from the `known` ranks. A lower rank is more senior.
 * The rank is the time of the admission, but always exceeds the rank of the signer. No key can therefore
 * raise its own rank, or create a key that is senior to it.
 */
export function rankAdmins(
  known: ReadonlyMap<string, number>,
  admissionsBy: AdmissionsBy,
): Map<string, number> {
  const ranks = new Map(known);
  // Bellman-Ford with a queue. The iteration of a `Set` also visits the keys that are added meanwhile.
  const queue = new Set(ranks.keys());
  for (const key of queue) {
    queue.delete(key);
    const signerRank = ranks.get(key) ?? 0;
    const admissions = admissionsBy.get(key) ?? [];
    for (const { statement } of admissions) {
      const { subject, role, at = 0 } = statement;
      if (role === 'member') continue;
      const rank = Math.max(at, signerRank + 1);
      const bestRank = ranks.get(subject) ?? Infinity;
      if (rank >= bestRank) continue;
      ranks.set(subject, rank);
      queue.add(subject);
    }
  }
  return ranks;
}
