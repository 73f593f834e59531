import type { SourcePatch } from '../../../simulation/source-patches.ts';

/** A plausible bug in a peer or in the client. The patched source must compile. */
export interface ClusterMutant {
  readonly name: string;
  readonly patch: SourcePatch;
  /** Only this violation counts, so that a timeout on a busy machine does not pass for a discovery. */
  readonly expected: RegExp;
  /** A seed with the features and faults that the bug needs. The search begins there, to save time. */
  readonly firstSeed: number;
  /** A test file of `.ci/run` that the bug fails. */
  readonly gateTest: string;
}

export const MUTANTS: readonly ClusterMutant[] = [
  {
    name: 'backup: transactions are not paused',
    patch: ['services/backup/consistent-cut', 'if (unpaused.length === 0)', 'if (unpaused.length >= 0)'],
    expected: /^(wrong total|unfinished transaction)/,
    firstSeed: 204,
    gateTest: 'test/integration/transactions/backups.virtual.test.ts',
  },
  {
    name: 'retry: a write with an unknown outcome is sent again',
    patch: ['client/cluster/retry-rules', "return isWrite ? 'unknown' : 'retry';", "return 'retry';"],
    expected: /^wrong (value|read|total)/,
    firstSeed: 209,
    gateTest: 'test/unit/client/cluster/retries.test.ts',
  },
  {
    name: 'feed: a resumed reader ignores the removal history',
    patch: [
      'services/watch/feed-reader',
      'removals.after(lastCount ?? 0)',
      'removals.after(lastCount ?? removals.count)',
    ],
    expected: /^wrong (copy|connector target)/,
    firstSeed: 207,
    gateTest: 'test/unit/services/watch/feed.test.ts',
  },
  {
    name: 'cursor: a stream resumes from the present',
    patch: [
      'client/cluster/resuming-stream',
      '...(this.#options as object), since }',
      "...(this.#options as object), since: 'now' }",
    ],
    expected: /^wrong (copy|connector target)/,
    firstSeed: 209,
    gateTest: 'test/integration/library/remote-client.virtual.test.ts',
  },
  {
    name: 'outage: a stream gives up after one deadline',
    patch: [
      'client/cluster/resuming-stream',
      'this.firstUrl === undefined || !isTemporary',
      'this.firstUrl !== undefined || !isTemporary',
    ],
    expected: /^stream ended in an outage/,
    firstSeed: 203,
    gateTest: 'test/integration/failover/lone-endpoint.virtual.test.ts',
  },
  {
    name: 'order: the cluster client does not wait for earlier calls',
    patch: ['client/cluster/cluster-invoker', 'if (!ticket.isFree || streams)', 'if (streams)'],
    expected: /^wrong order/,
    firstSeed: 203,
    gateTest: 'test/integration/library/call-order.virtual.test.ts',
  },
  {
    name: 'order: an embedded peer does not wait for earlier calls',
    patch: ['client/flow/call-scheduler', 'ticket.isFree ? enterWindow()', 'keys.length > 0 ? enterWindow()'],
    expected: /^wrong order: embedded/,
    firstSeed: 204,
    gateTest: 'test/integration/library/call-order.virtual.test.ts',
  },
  {
    name: 'session: a client ignores the rows of a reply',
    patch: [
      'client/sessions/session-invoker',
      'if (!reply.session) return',
      "if (!reply.session || name === 'set') return",
    ],
    expected: /^wrong read.*session/,
    firstSeed: 200,
    gateTest: 'test/integration/sessions/guarantees.virtual.test.ts',
  },
  {
    name: 'linearizable: a peer reads its own copy',
    patch: [
      'services/consensus/linearizable-read',
      'return reads.readBarrier(',
      'return keys ? read() : reads.readBarrier(',
    ],
    expected: /^wrong (read.*linearizable|total)/,
    firstSeed: 200,
    gateTest: 'test/integration/leader/library.virtual.test.ts',
  },
  {
    name: 'ephemeral: the keys of a closed connection stay',
    patch: ['services/ephemeral/ephemeral-service', 'this.#releases.add(owner.keys);', ''],
    expected: /^wrong value.*ephemeral/,
    firstSeed: 201,
    gateTest: 'test/integration/ephemeral/clients.virtual.test.ts',
  },
  {
    name: 'cache: missing invalidation',
    patch: [
      'client/cache/caching-invoker',
      'of changes) cache.invalidate(key);',
      'of changes) cache.invalidate(prefix + key);',
    ],
    expected: /^stale cache/,
    firstSeed: 200,
    gateTest: 'test/integration/client-cache/cache.virtual.test.ts',
  },
  {
    name: 'visible: a write does not wait',
    patch: ['services/kv/writes/visible-writes', 'dots.size === 0', 'dots.size >= 0'],
    expected: /^invisible write/,
    firstSeed: 200,
    gateTest: 'test/integration/kv/visible-writes.virtual.test.ts',
  },
  {
    name: 'take: the delete has no condition',
    patch: ['client/take', 'ifVersion: entry.version, ', ''],
    expected: /^wrong take/,
    firstSeed: 200,
    gateTest: 'test/integration/kv/visible-writes.virtual.test.ts',
  },
  {
    name: 'burst: a peer refuses the calls of a full connection',
    patch: ['services/held-calls', 'const MAX_HELD_CALLS = 4_000;', 'const MAX_HELD_CALLS = 0;'],
    expected: /burst.*(OVERLOADED|refused a part)/,
    firstSeed: 203,
    gateTest: 'test/unit/services/held-calls.test.ts',
  },
  {
    name: 'idempotency: a restarted peer forgets its stored records',
    patch: [
      'replica/writes/idempotency',
      'of this.#core.buckets.keys()) this.#loadBucket',
      'of [] as BucketName[]) this.#loadBucket',
    ],
    expected: /^broken promise.*a retry has written again/,
    firstSeed: 200,
    gateTest: 'test/integration/kv/idempotency.virtual.test.ts',
  },
  {
    name: 'transactions: the decision is forgotten although a participant has not finished',
    patch: [
      'model/transactions/coordinator',
      '!replies.some((reply) => reply instanceof RumeurError);',
      "!replies.some((reply) => reply === 'deleted');",
    ],
    expected: /^(wrong total|broken promise: a transaction is complete)/,
    firstSeed: 200,
    gateTest: 'test/integration/transactions/service.virtual.test.ts',
  },
  {
    name: 'transactions: a prepared check does not lock its key',
    patch: ['replica/consensus/transactions/participant', 'if (!exclusive.has(key)) shared.add(key);', ''],
    expected: /^broken promise: transactions have no write skew/,
    firstSeed: 200,
    gateTest: 'test/simulation/leader/transaction-participant.slow.test.ts',
  },
  {
    name: 'sessions: reading a deleted key does not record its tombstone',
    patch: [
      'services/sessions/call-rows',
      'if (entry.writerId !== own?.writerId)',
      'if (entry.value !== null && entry.writerId !== own?.writerId)',
    ],
    expected: /^broken promise: a session remembers/,
    firstSeed: 200,
    gateTest: 'test/integration/sessions/guarantees.virtual.test.ts',
  },
  {
    name: 'visible: a holder that was late once is never awaited again',
    patch: [
      'replica/waits/visibility',
      'this.#outOfSync.delete(peer);\n    this.#forgetHolders();',
      'if (!this.#core.members.get(peer)) this.#outOfSync.delete(peer);\n    this.#forgetHolders();',
    ],
    expected: /^invisible write/,
    firstSeed: 200,
    gateTest: 'test/simulation/visible-writes.slow.test.ts',
  },
  {
    name: 'acks: majority and all leave out disconnected members',
    patch: [
      'replica/waits/quorum',
      'if (members.get(peer) && !isMember(core, peer))',
      'const isGone = !core.isPartialView && peer !== self.peer && ![...links.values()].some(({ hello }) => hello?.peer === peer);\n    if (members.get(peer) && (isGone || !isMember(core, peer)))',
    ],
    expected: /^broken promise: acks/,
    firstSeed: 200,
    gateTest: 'test/integration/kv/write-acks.virtual.test.ts',
  },
  {
    name: 'topics: messages lost in a partition are not reported if the publisher then stays quiet',
    patch: [
      'replica/messaging/topic-gaps',
      'lostAt = Math.max(lostAt, publisher.lastAt);',
      'lostAt = Math.min(lostAt, publisher.lastAt);',
    ],
    expected: /^broken promise: a missed message/,
    firstSeed: 200,
    gateTest: 'test/simulation/topics.test.ts',
  },
  {
    name: 'topics: a later message hides the lost ones before it',
    patch: [
      'replica/messaging/topic-gaps',
      'if (previousSeq > publisher.settledSeq)',
      'if (previousSeq < 0)',
    ],
    expected: /^unreported gap: subscriber/,
    firstSeed: 1856,
    gateTest: 'test/simulation/topics.test.ts',
  },
  {
    name: 'topics: a client that has reconnected reports no gap',
    patch: ['client/cluster/resuming-stream', "if (cursor === undefined) this.#report('gap');", ''],
    expected: /^unreported gap: subscriber/,
    firstSeed: 1856,
    gateTest: 'test/integration/library/remote-client.virtual.test.ts',
  },
  {
    name: 'availability: a peer without neighbours refuses writes',
    patch: [
      'replica/writes/local-writer',
      'const rejection = findClockError(this.#core, turn);',
      "const rejection = hasCaller && this.#core.members.hasOthers && activeLinks(this.#core).length === 0 ? new RumeurError('PEER_UNREACHABLE', 'this peer has no neighbours') : findClockError(this.#core, turn);",
    ],
    expected: /^failure at a holder/,
    firstSeed: 200,
    gateTest: 'test/integration/replication/partition.test.ts',
  },
  {
    name: 'locks: a new leader ends lock leases',
    patch: ['replica/consensus/proposals/lock-table', '[holder, now + holder.ttlMs]', '[holder, now]'],
    expected: /^broken promise: the lock/,
    firstSeed: 200,
    gateTest: 'test/integration/leader/locks.virtual.test.ts',
  },
];
