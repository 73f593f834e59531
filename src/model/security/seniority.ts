/** Orders rival evictions. See "Seniority" in docs/internals/security.md. */
import { getOrCreate } from '../base/collections.ts';
import type { RecordOf } from './signed-record.ts';
import type { ClusterRoot } from './trust-statement-schemas.ts';

type AdmissionsBy = ReadonlyMap<string, readonly RecordOf<'admit'>[]>;

/** Returns the root that was admitted first. */
export function findOldestRoot(roots: readonly (ClusterRoot | undefined)[]): ClusterRoot | undefined {
  const [oldest] = roots.filter((root) => root !== undefined).sort(compareRoots);
  return oldest;
}

function compareRoots(a: ClusterRoot, b: ClusterRoot): number {
  if (a.at !== b.at) return a.at - b.at;
  return a.key < b.key ? -1 : 1;
}

/** Groups evictions by the rank of their signers, the most senior first. */
export function groupBySeniority(
  evictions: readonly RecordOf<'evict'>[],
  root: ClusterRoot | undefined,
  admissionsBy: AdmissionsBy,
): RecordOf<'evict'>[][] {
  const ranks = root && rankKeys(root.key, admissionsBy);
  const byRank = new Map<number, RecordOf<'evict'>[]>();
  for (const record of evictions) {
    const rank = ranks?.get(record.by) ?? Number.MAX_VALUE;
    getOrCreate(byRank, rank, () => []).push(record);
  }
  const sorted = [...byRank].sort(([rankA], [rankB]) => rankA - rankB);
  return sorted.map(([, group]) => group);
}

/** Whether the evictions by `key` apply before those by `other`. */
export function isSenior(key: string, other: string, root: ClusterRoot, admissionsBy: AdmissionsBy): boolean {
  const ranks = rankKeys(root.key, admissionsBy);
  return (ranks.get(key) ?? Infinity) < (ranks.get(other) ?? Infinity);
}

/**
 * A lower rank is more senior. The rank is the time of the admission, but always exceeds the rank of the signer.
 * No key can therefore make itself more senior, or admit a key that is senior to it.
 */
function rankKeys(root: string, admissionsBy: AdmissionsBy): Map<string, number> {
  const ranks = new Map([[root, 0]]);
  // Bellman-Ford with a queue. The iteration of a `Set` also visits the keys that are added meanwhile.
  const queue = new Set([root]);
  for (const key of queue) {
    queue.delete(key);
    const signerRank = ranks.get(key) ?? 0;
    for (const { statement } of admissionsBy.get(key) ?? []) {
      const { subject, at = 0 } = statement;
      const rank = Math.max(at, signerRank + 1);
      const bestRank = ranks.get(subject) ?? Infinity;
      if (rank >= bestRank) continue;
      ranks.set(subject, rank);
      queue.add(subject);
    }
  }
  return ranks;
}
