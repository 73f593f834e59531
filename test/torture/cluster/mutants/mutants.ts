import type { SourcePatch } from '../../../simulation/source-patches.js';

/** A plausible bug in a service or in the client. The patched source must compile. */
export interface ClusterMutant {
  readonly name: string;
  readonly patch: SourcePatch;
  /** Only this violation counts, so that a timeout on a busy machine does not pass for a discovery. */
  readonly expected: RegExp;
}

export const MUTANTS: readonly ClusterMutant[] = [
  {
    name: 'backup: transactions are not paused',
    patch: ['services/backup/consistent-cut', 'if (unpaused.length === 0)', 'if (unpaused.length >= 0)'],
    expected: /^(wrong total|unfinished transaction)/,
  },
  {
    name: 'retry: a write with an unknown outcome is sent again',
    patch: ['client/cluster/retry-rules', "return isWrite ? 'unknown' : 'retry';", "return 'retry';"],
    expected: /^wrong (value|read|total)/,
  },
  {
    name: 'feed: a resumed reader ignores the removal history',
    patch: [
      'services/watch/feed-reader',
      'removals.after(lastCount ?? 0)',
      'removals.after(lastCount ?? removals.count)',
    ],
    expected: /^wrong (copy|connector target)/,
  },
  {
    name: 'cursor: a stream resumes from the present',
    patch: [
      'client/cluster/resuming-stream',
      '...(this.#options as object), since }',
      "...(this.#options as object), since: 'now' }",
    ],
    expected: /^wrong (copy|connector target)/,
  },
  {
    name: 'outage: a stream gives up after one deadline',
    patch: [
      'client/cluster/resuming-stream',
      'this.firstUrl === undefined || !isTemporary',
      'this.firstUrl !== undefined || !isTemporary',
    ],
    expected: /^stream ended in an outage/,
  },
  {
    name: 'order: the cluster client does not wait for earlier calls',
    patch: ['client/cluster/cluster-invoker', 'if (!ticket.isFree || streams)', 'if (streams)'],
    expected: /^wrong order/,
  },
  {
    name: 'session: a client ignores the rows of a reply',
    patch: [
      'client/sessions/session-invoker',
      'if (!reply.session) return',
      "if (!reply.session || name === 'set') return",
    ],
    expected: /^wrong read.*session/,
  },
  {
    name: 'linearizable: a peer reads its own copy',
    patch: [
      'services/consensus/linearizable-read',
      'return reads.readBarrier(bucket, keys).then(read);',
      'return keys ? read() : reads.readBarrier(bucket).then(read);',
    ],
    expected: /^wrong (read.*linearizable|total)/,
  },
  {
    name: 'ephemeral: the keys of a closed connection stay',
    patch: ['services/ephemeral/ephemeral-service', 'this.#releases.add(owner.keys);', ''],
    expected: /^wrong value.*ephemeral/,
  },
  {
    name: 'cache: missing invalidation',
    patch: [
      'client/cache/caching-invoker',
      'of changes) cache.invalidate(key);',
      'of changes) cache.invalidate(prefix + key);',
    ],
    expected: /^stale cache/,
  },
  {
    name: 'visible: a write does not wait',
    patch: ['services/kv/kv-service', 'inspector.linkCount === 0', 'inspector.linkCount >= 0'],
    expected: /^invisible write/,
  },
  {
    name: 'take: the delete has no condition',
    patch: ['client/take', 'ifVersion: entry.version, ', ''],
    expected: /^wrong take/,
  },
  {
    name: 'burst: a peer refuses the calls of a full connection',
    patch: ['services/held-calls', 'const MAX_HELD_CALLS = 4_000;', 'const MAX_HELD_CALLS = 0;'],
    expected: /burst.*(OVERLOADED|refused a part)/,
  },
];
