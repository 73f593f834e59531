import type { BucketName } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import type { Link } from '../../../src/protocol/link-state.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { drawPlan } from '../plan/draw.ts';
import { withPastWriters } from '../plan/past-writers.ts';
import type { Plan } from '../plan/plan.ts';
import { LINK_FAULTS, LOST_WRITE, rewriteMessages, type Mutant, planPeers, scriptPlan } from './mutant.ts';

const plan = (seed: number): Plan =>
  withPastWriters(drawPlan(seed, { faults: LINK_FAULTS, policies: ['lww'] }));
const BUCKET = 'a' as BucketName;

/** A new writer deletes a key while peer 2 is down. Peer 3 then receives the last announcement of peer 2. */
const memberIsDown = scriptPlan(
  [
    { at: 0, peer: 3, do: 'crash', kept: 1, silent: false },
    { at: 100, peer: 0, bucket: 'a', do: 'set', key: 'k', n: 1 },
    { at: 1000, peer: 2, do: 'crash', kept: 1, silent: false },
    { at: 1100, peer: 1, bucket: 'a', do: 'delete', key: 'k' },
    { at: 2000, peer: 3, do: 'start' },
    { at: 15_000, peer: 2, do: 'start' },
  ],
  { peers: planPeers(4), membersOnly: true },
);

/**
 * Makes the vector patches in an announcement keep the rows that they should remove. This simulates a patch
 * format that does not list removed rows.
 */
function keepRemovedRows(message: PeerMessage, from: SimPeer): PeerMessage {
  if (message.type !== 'members' || !message.patches) return message;
  const { vector: own } = from.getBucket(BUCKET);
  const records = message.records.map((record, index) => {
    const [firstRow] = from.replica.members.get(record.peer)?.vectors ?? [];
    const [, announced = new VersionVector()] = firstRow ?? [];
    const whole = announced.clone();
    const patch = message.patches?.find((candidate) => candidate.index === index);
    for (const writerId of patch?.removed ?? []) whole.addAll(writerId, own.get(writerId));
    return { ...record, vectors: [[BUCKET, whole] as const] };
  });
  const isRemoving = message.patches.some(({ removed }) => removed.length > 0);
  return isRemoving ? { type: 'members', records } : message;
}

export const linkFrom = (from: SimPeer, to: SimPeer): Link | undefined =>
  [...to.replica.core.links.values()].findLast(({ hello }) => hello?.peer === from.replica.peerId);

/**
 * Makes the receiver of a vector patch use its own vector as the base, as if both peers had the same past
 * writer ids.
 */
function assumeEqualTables(message: PeerMessage, from: SimPeer, to: SimPeer): PeerMessage {
  if (message.type !== 'deltaRequest' || !message.patches || !to.running) return message;
  const own = to.getBucket(BUCKET).vector.clone();
  linkFrom(from, to)?.patches.received.set(BUCKET, own);
  return { ...message, patches: message.patches.map((patch) => ({ ...patch, base: own.hash() })) };
}

/**
 * Mutants of the rules for retired writer ids and vector patches (docs/internals/membership.md, "Past
 * writers").
 */
export const RETIRED_MUTANTS: readonly Mutant[] = [
  {
    name: 'past writers: a patch is applied to a table that was not compared',
    plan,
    inject: rewriteMessages(assumeEqualTables),
    expected: LOST_WRITE,
  },
  {
    name: 'past writers: a patch does not list the rows that it removes',
    plan: (seed) => withPastWriters(memberIsDown(seed)),
    inject: rewriteMessages(keepRemovedRows),
    expected: /^gc: /,
  },
];
