import type { World } from '../world.ts';

/** The traffic of a simulation during one period. */
export interface Traffic {
  /** The number of messages of each type. */
  readonly messages: Readonly<Record<string, number>>;
  readonly bytes: number;
  /**
   * `pushBytes` counts the bytes sent in push messages. `treeBytes` counts the bytes sent in `have`, `graft`
   * and `prune` messages, which maintain the broadcast trees.
   */
  readonly pushBytes: number;
  readonly treeBytes: number;
}

const TREE = ['have', 'graft', 'prune'];

/** Returns a function that reports the traffic since this call. */
export function startTrafficMeter({ network }: World): () => Traffic {
  const before = new Map(network.sent);
  const bytesBefore = new Map(network.sentBytes);
  return () => {
    const bytes = subtractCounts(network.sentBytes, bytesBefore);
    const sum = (kinds: readonly string[]): number =>
      kinds.reduce((all, kind) => all + (bytes[kind] ?? 0), 0);
    return {
      messages: subtractCounts(network.sent, before),
      bytes: sum(Object.keys(bytes)),
      pushBytes: sum(['push']),
      treeBytes: sum(TREE),
    };
  };
}

/**
 * Returns how much each count has increased from `before` to `now`, largest increase first. Counts that did
 * not increase are omitted.
 */
function subtractCounts(
  now: ReadonlyMap<string, number>,
  before: ReadonlyMap<string, number>,
): Record<string, number> {
  const counts = [...now].map(([kind, count]) => [kind, count - (before.get(kind) ?? 0)] as const);
  const increases = counts.filter(([, count]) => count > 0);
  increases.sort(([, a], [, b]) => b - a);
  return Object.fromEntries(increases);
}
