import type { BucketName } from '../../../src/model/base/ids.ts';
import { highest, type Intervals } from '../../../src/model/base/intervals.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { isDown, type MemberRecord } from '../../../src/protocol/member-records.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import type { Replica } from '../../../src/replica/replica.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { World } from '../../../simulator/world.ts';
import type { PlanAction } from '../plan/plan.ts';
import {
  override,
  intercept,
  getOnlyBucket,
  patchBuckets,
  LOST_WRITE,
  rewriteMessages,
  type Mutant,
  injectBugs,
  planPeers,
  scriptPlan,
} from './mutant.ts';

type Row = readonly [MemberRecord, VersionVector];

/**
 * Rewrites a peer's copy of the version vectors that the members have announced. The `own` argument of
 * `change` is that peer's own vector.
 */
function rewriteAnnounced(
  change: (vector: VersionVector, own: VersionVector) => VersionVector,
): (world: World) => void {
  return injectBugs(() => ({
    replica: (replica) => {
      const { members } = replica;
      const original = members.listAnnouncedVectors.bind(members);
      override(members, {
        listAnnouncedVectors: (name: BucketName): Row[] => {
          const own = replica.core.buckets.get(name)?.vector ?? new VersionVector();
          return [...original(name)].map(([record, vector]): Row => [record, change(vector, own)]);
        },
      });
    },
  }));
}

const union = (a: VersionVector, b: VersionVector): VersionVector => {
  const both = a.clone();
  both.merge(b);
  return both;
};

/** Replaces the function that adds versions to the GC watermark. */
const replaceWatermarkUpdate = (
  raise: (gcWatermark: VersionVector, ...added: Parameters<VersionVector['addAll']>) => void,
): Mutant['inject'] =>
  patchBuckets(({ gcWatermark }) => {
    override(gcWatermark, {
      merge: (added: VersionVector) => added.forEach((seqs, writerId) => raise(gcWatermark, writerId, seqs)),
    });
  });

const GC_FAULTS = ['evict', 'cut', 'heal', 'crash', 'start', 'restore', 'backUp', 'join'];
const FAST_GC = { durableWatermarkIntervalMs: 100, membersOnly: false, evictAfterMs: 7 * 86_400_000 };

/**
 * Peer 2 receives `k0`, and is then partitioned and evicted. The other peers delete `k0` and garbage-collect
 * the tombstone.
 */
const STRAGGLER = [
  { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
  {
    at: 3000,
    do: 'cut',
    how: 'drop',
    directions: [
      [0, 2],
      [2, 0],
      [1, 2],
      [2, 1],
    ],
  },
  { at: 4000, peer: 0, do: 'evict', other: 2 },
  { at: 6000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
] as const;

/** Makes the sender report a member as down whenever the sender has no link to that member. */
function reportUnlinkedAsDown(message: PeerMessage, { replica }: SimPeer): PeerMessage {
  if (message.type !== 'members' || message.records.length !== 1) return message;
  const linked = new Set([...replica.core.links.values()].map(({ hello }) => hello?.peer));
  const exempt = new Set([replica.peerId, message.records[0]?.peer, ...linked]);
  const absent = [...replica.members.all()].filter(({ peer }) => !exempt.has(peer));
  const down = absent.map((record) => ({ ...record, downUpTo: record.number }));
  return { ...message, records: [...message.records, ...down] };
}

function ignoreDownMembers({ members }: Replica): void {
  const original = members.listActive.bind(members);
  override(members, { listActive: () => original().filter((record) => !isDown(record)) });
}

/**
 * Peer 0 repeatedly writes and deletes keys, and then crashes before flushing. Half of its `push` messages
 * are lost, which leaves gaps in the sequence numbers of its old writer ids.
 */
const LOST_UNFLUSHED_WRITES = [4000, 8000, 12_000].flatMap((at): PlanAction[] => [
  ...['k0', 'k1', 'k2', 'k3'].flatMap((key, n): PlanAction[] => [
    { at, peer: 0, bucket: 'a', do: 'set', key, n },
    { at, peer: 0, bucket: 'a', do: 'delete', key },
  ]),
  { at: at + 100, peer: 0, do: 'crash', kept: 0, silent: false },
  { at: at + 500, peer: 0, do: 'start' },
]);

/**
 * Makes all members remove a writer id from their version vectors when all of these conditions hold:
 * - No peer uses the writer id any more.
 * - No entries from that writer are stored.
 * - All members have received the same sequence numbers from that writer.
 */
function forgetWriterIds(world: World): void {
  world.injectedBugs = {
    replica: (replica) => {
      const forgotten = new Set<string>();
      intercept(replica, {
        step: (step) => {
          if (!step.persist) prune(world, replica, forgotten);
          return step;
        },
      });
    },
  };
}

function prune(world: World, replica: Replica, forgotten: Set<string>): void {
  const own = world.running.find((peer) => peer.replica === replica);
  if (!own) return;
  const { name, vector } = getOnlyBucket(own);
  const counted = new Set(replica.members.listActive().map(({ peer }) => peer));
  const members = world.running.filter((peer) => counted.has(peer.replica.peerId));
  const isOpen = (writerId: string): boolean =>
    world.running.some((peer) => peer.replica.core.writerId === writerId);
  for (const [writerId, set] of [...vector.entries()]) {
    if (forgotten.has(writerId) || isOpen(writerId) || members.length < 2) continue;
    const isSettled = (peer: SimPeer): boolean => {
      const covered = getOnlyBucket(peer).vector.get(writerId);
      if (covered.join() !== set.join()) return false;
      const stored = [...peer.view.dots(name, writerId, 1, Number.MAX_SAFE_INTEGER, 'rising')];
      return stored.length === 0;
    };
    if (!members.every(isSettled)) continue;
    for (const { replica: other } of members) other.core.buckets.get(name)?.vector.removeAll(writerId, set);
    forgotten.add(writerId);
  }
}

/** Mutants of the rules for garbage-collecting tombstones. */
export const TOMBSTONE_MUTANTS: readonly Mutant[] = [
  {
    name: 'watermark check: the watermark is not checked',
    plan: scriptPlan(STRAGGLER),
    inject: rewriteMessages((message, _, to) => {
      if (message.type !== 'deltaRequest') return message;
      const { gcWatermark } = getOnlyBucket(to);
      if (gcWatermark.size === 0) return message;
      return { ...message, gcWatermark: union(message.gcWatermark, gcWatermark) };
    }),
    expected: LOST_WRITE,
  },
  {
    name: 'GC consent: a tombstone is collected before all members have announced it',
    faults: GC_FAULTS,
    draw: { setup: FAST_GC },
    inject: rewriteAnnounced(union),
    expected: /^gc: .* has not announced it$/,
  },
  {
    name: 'GC consent: a tombstone is collected although a member covers writes that the peer lacks',
    faults: GC_FAULTS,
    draw: { setup: FAST_GC },
    inject: rewriteAnnounced((vector, own) => vector.intersect(own)),
    expected: /^gc: .* covers writes that the peer lacks$/,
  },
  {
    name: 'GC consent: announcements are sent before the flush',
    faults: ['crash', 'start', 'cut', 'heal'],
    draw: { setup: { durableWatermarkIntervalMs: 100 } },
    inject: injectBugs(() => ({ reportsFlushEarly: true })),
    expected: /^announcement: /,
  },
  {
    name: 'GC consent: members that are down are ignored',
    plan: scriptPlan([...STRAGGLER.slice(0, 2), { at: 6000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' }]),
    inject: (world) => {
      injectBugs(() => ({ replica: ignoreDownMembers }))(world);
      rewriteMessages(reportUnlinkedAsDown)(world);
    },
    expected: /^gc: .* has not announced it$/,
  },
  {
    name: 'watermark update: collection does not advance the watermark',
    plan: scriptPlan(STRAGGLER),
    inject: replaceWatermarkUpdate(() => undefined),
    expected: LOST_WRITE,
  },
  {
    name: 'watermark update: the watermark covers everything up to the highest collected sequence number',
    plan: scriptPlan(LOST_UNFLUSHED_WRITES, {
      lostPushes: 0.5,
      peers: planPeers(3).map((peer) => ({ ...peer, flushMs: [900, 900] })),
    }),
    inject: replaceWatermarkUpdate((gcWatermark, writerId, set: Intervals) =>
      gcWatermark.add(writerId, 1, highest(set)),
    ),
    expected: /^watermark: .* adds uncovered dots/,
  },
  {
    name: 'empty requester: an empty peer does not receive the watermark',
    plan: scriptPlan([
      ...STRAGGLER,
      { at: 12_000, do: 'join', as: { ...planPeers(1)[0], seeds: [0] } },
    ] as Parameters<typeof scriptPlan>[0]),
    inject: rewriteMessages((message) => {
      if (message.type !== 'differ' || !message.start) return message;
      if (message.blocks.length > 0) return message;
      return { ...message, start: { ...message.start, gcWatermark: new VersionVector() } };
    }),
    expected: /^(unequal|storm): /,
  },
  {
    name: 'permanent writer ids: a writer id without stored entries is forgotten',
    plan: scriptPlan([
      { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      ...STRAGGLER.slice(1, 3),
      { at: 4500, peer: 0, do: 'crash', kept: 1, silent: false },
      { at: 5000, peer: 0, do: 'start' },
      ...STRAGGLER.slice(3),
      { at: 20_000, do: 'heal' },
    ]),
    inject: forgetWriterIds,
    expected: /^revived: /,
  },
];
