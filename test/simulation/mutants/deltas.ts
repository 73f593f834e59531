import { atLeast } from '../../../src/model/base/intervals.ts';
import { findByDot } from '../../../src/model/cell.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { collectEntries, buildFrames } from '../../../src/protocol/frame/frame-builder.ts';
import type { Chunk } from '../../../src/protocol/messages.ts';
import type { ReceivedMessage } from '../../../src/replica/core/inputs-and-effects.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { World } from '../../../simulator/world.ts';
import {
  intercept,
  getOnlyBucket,
  rewriteChunks,
  rewriteClaims,
  LINK_FAULTS,
  LOST_WRITE,
  findLowestSeqs,
  type Mutant,
} from './mutant.ts';

/**
 * Builds a plausible but wrong `claims` vector for a chunk. Writes are sent newest first. For each writer id,
 * the function finds the newest write that has not been sent yet. The resulting vector makes the receiver
 * mark all sequence numbers above that write as received.
 */
function downToNextUnsent(chunk: Chunk, from: SimPeer): VersionVector {
  const result = new VersionVector();
  for (const [writerId, lowest] of findLowestSeqs(chunk)) {
    const { name, vector } = getOnlyBucket(from);
    const [nextUnsent] = from.view.dots(name, writerId, 1, lowest - 1, 'falling');
    const firstClaimed = (nextUnsent?.seq ?? 0) + 1;
    result.addAll(writerId, atLeast(vector.get(writerId), firstClaimed));
  }
  return result;
}

/** Makes a delta claim the entries that its source has replaced since the snapshot, instead of sending them. */
function omitReplaced(chunk: Chunk, from: SimPeer): Chunk {
  const { name } = getOnlyBucket(from);
  const all = collectEntries(chunk.frames);
  const stored = all.filter((entry) => findByDot(from.view.get(name, entry.key), entry));
  if (chunk.exact || stored.length === all.length) return chunk;
  const claims = VersionVector.fromDots(all);
  claims.merge(chunk.claims);
  return { ...chunk, claims, frames: buildFrames(name, stored) };
}

/** Delivers a stale chunk to a restarted peer. The peer had requested that chunk before it crashed. */
function staleChunks(): (world: World) => void {
  const first = new Map<string, { chunk: Chunk; incarnation: number }>();
  return rewriteChunks((chunk, from, to) => {
    if (chunk.n > 0 || chunk.exact) return chunk;
    const key = `${from.url} ${to.url}`;
    const former = first.get(key);
    if (former && former.incarnation < to.incarnation) {
      return { ...former.chunk, request: chunk.request, last: chunk.last };
    }
    first.set(key, { chunk, incarnation: to.incarnation });
    return chunk;
  });
}

/**
 * Returns a subset of the sender's version vector. For each writer in the chunk, the subset contains only the
 * sequence numbers above that writer's lowest sequence number in the chunk.
 */
function claimsAbove(chunk: Chunk, from: SimPeer): VersionVector {
  const result = new VersionVector();
  for (const [writerId, lowest] of findLowestSeqs(chunk)) {
    result.addAll(writerId, atLeast(getOnlyBucket(from).vector.get(writerId), lowest + 1));
  }
  return result;
}

/**
 * Makes the last chunk of a delta report the sender's version vector as of the time of delivery. A correct
 * chunk reports the vector as of the time when the chunk was built.
 */
function lateClaims(world: World): void {
  world.injectedBugs = {
    replica: (replica) => {
      const later = ({ link, bytes }: ReceivedMessage): ReceivedMessage => {
        const message = decodeMessage(bytes);
        const id = replica.core.links.get(link)?.hello?.peer;
        const from = world.running.find((peer) => peer.replica.peerId === id);
        const isFinalClaim = message.type === 'chunk' && message.last && !message.exact;
        if (!isFinalClaim || !from) return { link, bytes };
        const changed = { ...message, claims: getOnlyBucket(from).vector.clone() };
        return { link, bytes: encodeMessage(changed) };
      };
      intercept(replica, {
        input: (input) =>
          input.kind === 'received' ? { ...input, messages: input.messages.map(later) } : input,
      });
    },
  };
}

/** Mutants of the delta rules. */
export const DELTA_MUTANTS: readonly Mutant[] = [
  {
    name: 'snapshot: a delta omits the entries that were replaced since it began',
    faults: LINK_FAULTS,
    draw: { keys: 25, actions: 300, setup: { delayMs: [300, 600], deltaChunkBytes: 40, lostPushes: 0.5 } },
    inject: rewriteChunks(omitReplaced),
    expected: LOST_WRITE,
  },
  {
    name: "bounded claims: a chunk claims the sender's whole vector",
    faults: LINK_FAULTS,
    inject: rewriteClaims((_, from) => getOnlyBucket(from).vector.clone()),
    expected: LOST_WRITE,
  },
  {
    name: 'bounded claims: a chunk claims all writes of its writer ids',
    faults: LINK_FAULTS,
    inject: rewriteClaims((chunk, from) => {
      const { vector } = getOnlyBucket(from);
      const writerIds = [...findLowestSeqs(chunk).keys()];
      const whole = writerIds.map((writerId) => [writerId, vector.get(writerId)] as const);
      return new VersionVector(whole);
    }),
    expected: LOST_WRITE,
  },
  {
    name: 'bounded claims: a chunk claims down to the next unsent sequence number',
    faults: LINK_FAULTS,
    inject: rewriteClaims(downToNextUnsent),
    expected: LOST_WRITE,
  },
  {
    name: 'final claim: a chunk is marked as last too early',
    faults: LINK_FAULTS,
    inject: rewriteChunks((chunk, from) =>
      chunk.exact ? chunk : { ...chunk, last: true, claims: getOnlyBucket(from).vector.clone() },
    ),
    expected: LOST_WRITE,
  },
  {
    name: 'final claim: the claim is newer than the scan',
    faults: LINK_FAULTS,
    inject: lateClaims,
    expected: LOST_WRITE,
  },
  {
    name: 'total order: a delta is sent oldest first',
    faults: LINK_FAULTS,
    inject: rewriteChunks((chunk, from) =>
      chunk.n > 0 || chunk.last ? chunk : { ...chunk, frames: [], claims: claimsAbove(chunk, from) },
    ),
    expected: LOST_WRITE,
  },
  {
    name: 'oldest first: `fww` claims upwards from the lowest sequence number',
    faults: LINK_FAULTS,
    policy: 'fww',
    inject: rewriteClaims((chunk, from) => {
      const result = new VersionVector();
      const { vector } = getOnlyBucket(from);
      for (const [writerId, lowest] of findLowestSeqs(chunk)) {
        result.addAll(writerId, atLeast(vector.get(writerId), lowest));
      }
      return result;
    }),
    expected: LOST_WRITE,
  },
  {
    name: 'one session: a chunk from before a crash is accepted after it',
    faults: ['crash', 'start', 'cut', 'heal', 'breakLink'],
    inject: (world) => staleChunks()(world),
    expected: LOST_WRITE,
  },
  {
    name: 'deferred writes: `exact` is ignored',
    faults: ['skew', 'resetClocks', 'cut', 'heal', 'breakLink'],
    inject: rewriteChunks((chunk, from) => {
      if (chunk.exact && chunk.last) {
        return { ...chunk, exact: false, claims: getOnlyBucket(from).vector.clone() };
      }
      if (chunk.exact) return { ...chunk, exact: false };
      return chunk;
    }),
    expected: LOST_WRITE,
  },
];
