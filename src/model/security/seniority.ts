/** Orders the admins by seniority. See "Seniority" in docs/internals/security.md. */
import type { ClusterRoot, StatementOf } from './trust-statement-schemas.js';

type AdmissionsBy = ReadonlyMap<string, readonly { readonly statement: StatementOf<'admit'> }[]>;

/** Returns the root that was admitted first. */
export const findOldestRoot = (roots: readonly (ClusterRoot | undefined)[]): ClusterRoot | undefined =>
  roots.flatMap((root) => root ?? []).sort((a, b) => a.at - b.at || (a.key < b.key ? -1 : 1))[0];

/**
 * Returns the rank of each admin that a chain of admissions reaches from `root`. A lower rank is more senior.
 * The rank is the time of the admission, but always exceeds the rank of the signer. No key can therefore
 * raise its own rank, or create a key that is senior to it.
 */
export function rankAdmins(root: string | undefined, admissionsBy: AdmissionsBy): Map<string, number> {
  const ranks = new Map(root === undefined ? [] : [[root, 0]]);
  // Bellman-Ford with a queue. The iteration of a `Set` also visits the keys that are added meanwhile.
  const queue = new Set(ranks.keys());
  for (const key of queue) {
    queue.delete(key);
    for (const { statement } of admissionsBy.get(key) ?? []) {
      const { subject, role, at = 0 } = statement;
      const rank = Math.max(at, (ranks.get(key) ?? 0) + 1);
      if (role === 'member' || rank >= (ranks.get(subject) ?? Infinity)) continue;
      ranks.set(subject, rank);
      queue.add(subject);
    }
  }
  return ranks;
}
