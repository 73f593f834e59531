import type { ListedEntry, ListingMessage } from '../../../src/protocol/messages.ts';
import { findByDot } from '../../../src/model/cell.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import type { PlanAction } from '../plan/plan.ts';
import { getOnlyBucket, rewriteMessages, type Mutant, planPeers, scriptPlan } from './mutant.ts';
import type { World } from '../../../simulator/world.ts';

const holds = (peer: SimPeer, item: ListedEntry): boolean =>
  findByDot(peer.view.get(getOnlyBucket(peer).name, item.key), item) !== undefined;

/**
 * Makes repair responses purge too many entries. An extra entry is purged if both of these conditions hold:
 * - The responder lacked the entry when the `listing` message was sent.
 * - `mayDrop` returns true for the entry when the response is sent.
 */
function purgeTooMuch(mayDrop: (responder: SimPeer, item: ListedEntry) => boolean): (world: World) => void {
  return (world) => {
    const asked = new Map<string, { listing: ListingMessage; missing: Set<number> }>();
    rewriteMessages((message, from, to) => {
      if (message.type === 'listing') {
        const missing = new Set(
          [...message.items.keys()].filter((i) => !holds(to, message.items[i] as ListedEntry)),
        );
        asked.set(`${from.url} ${message.request} ${message.n}`, { listing: message, missing });
      }
      // Merge the requester's version vector into the vector that the responder sends, so that the requester
      // accepts the purges.
      if (message.type === 'differ' && message.start) {
        const vector = message.start.vector.clone();
        vector.merge(getOnlyBucket(to).vector);
        return { ...message, start: { ...message.start, vector } };
      }
      if (message.type !== 'answer') return message;
      const question = asked.get(`${to.url} ${message.request} ${message.n}`);
      if (!question) return message;
      const { listing, missing } = question;
      const drop = [...missing].filter(
        (i) => i < message.answered && mayDrop(from, listing.items[i] as ListedEntry),
      );
      const allDropped = new Set([...message.drop, ...drop]);
      return { ...message, drop: [...allDropped].sort((a, b) => a - b) };
    })(world);
  };
}

/**
 * Disables the second pass of a repair session by making that pass report no differences. The mutant also
 * delays `push` messages to peer 2 until peer 2 is in the middle of its repair session. Finally, the mutant
 * blocks any repair triggered by a detected divergence, because such a repair would hide the bug.
 */
function skipSecondPass(world: World): void {
  const passes = new Map<string, number>();
  const inFlight: { from: SimPeer; bytes: Uint8Array }[] = [];
  const deliverDelayed = (to: SimPeer): void => {
    for (const { from, bytes } of inFlight.splice(0)) {
      const links = [...to.replica.core.links.values()];
      const link = links.find(({ hello }) => hello?.peer === from.replica.peerId);
      if (link) to.take({ kind: 'received', messages: [{ link: link.id, bytes }] });
    }
  };
  rewriteMessages((message, from, to) => {
    const asks = `${from.url} ${to.url}`;
    const answers = `${to.url} ${from.url}`;
    if (message.type === 'push' && to === world.peers[2]) {
      inFlight.push({ from, bytes: encodeMessage(message) });
      return undefined;
    }
    if (message.type === 'repairRequired') passes.set(answers, 0);
    if (message.type === 'deltaRequest') passes.delete(asks);
    if (message.type === 'compare' && message.n === 0) {
      const begun = passes.get(asks);
      if (begun === undefined) return undefined;
      passes.set(asks, begun + 1);
    }
    if (message.type !== 'differ' || message.n > 0) return message;
    if (to === world.peers[2]) deliverDelayed(to);
    const pass = passes.get(answers) ?? 0;
    return pass < 2 ? message : { ...message, blocks: [] };
  })(world);
}

/**
 * Faults that make a peer miss some tombstones until they have been garbage-collected. At the same time, that
 * peer has writes that the other peers lack.
 */
const BEHIND_WATERMARK_FAULTS = ['evict', 'cut', 'heal', 'breakLink', 'join', 'restore', 'backUp'];
const SETUP = { durableWatermarkIntervalMs: 100, membersOnly: false, delayMs: [50, 400] as const };

/**
 * Peer 2 is partitioned while a write of `k1` is in flight to it. The other peers delete `k1` and
 * garbage-collect the tombstone.
 */
const LATE_PUSH: readonly PlanAction[] = [
  { at: 1000, peer: 2, bucket: 'a', do: 'set', key: 'k0', n: 1 },
  { at: 4000, peer: 1, bucket: 'a', do: 'set', key: 'k1', n: 2 },
  {
    at: 4200,
    do: 'cut',
    how: 'drop',
    directions: [
      [0, 2],
      [2, 0],
      [1, 2],
      [2, 1],
    ],
  },
  { at: 4500, peer: 0, bucket: 'a', do: 'delete', key: 'k1' },
  { at: 12_000, do: 'heal' },
];

/** Mutants of rule "purge first". */
export const REPAIR_MUTANTS: readonly Mutant[] = [
  {
    name: 'purge first: writes that the responder does not cover are purged',
    faults: BEHIND_WATERMARK_FAULTS,
    draw: { setup: SETUP },
    inject: purgeTooMuch(() => true),
    expected: /^(purge|coverage): /,
  },
  {
    name: 'purge first: a listing is evaluated against a newer vector',
    faults: BEHIND_WATERMARK_FAULTS,
    draw: { keys: 60, setup: SETUP },
    inject: purgeTooMuch((responder, item) => getOnlyBucket(responder).vector.covers(item)),
    expected: /^purge: /,
  },
  {
    name: 'purge first: writes received during a session are not compared',
    plan: scriptPlan(LATE_PUSH, { peers: planPeers(3).map((peer, i) => ({ ...peer, durable: i < 2 })) }),
    inject: skipSecondPass,
    expected: /^unequal: /,
  },
];
