import { splitIntoBatches } from '../../../src/model/atomic-batch.ts';
import { type Entry, sealEntry } from '../../../src/model/entry.ts';
import { atLeast } from '../../../src/model/base/intervals.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { collectEntries, buildFrames } from '../../../src/protocol/frame/frame-builder.ts';
import type { Chunk } from '../../../src/protocol/messages.ts';
import type { ReplicaInput } from '../../../src/replica/core/inputs-and-effects.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { PlanAction } from '../plan/plan.ts';
import {
  intercept,
  getOnlyBucket,
  rewriteChunks,
  rewriteClaims,
  isolate,
  LINK_FAULTS,
  findLowestSeqs,
  rewriteMessages,
  type Mutant,
  injectBugs,
  scriptPlan,
} from './mutant.ts';

const TORN = /^torn:/;
const draw = { batches: 0.5 };

const withBatch = (entry: Entry, batch: Entry['batch']): Entry => {
  const { key, writerId, seq, stamp, value, context, meta } = entry;
  return sealEntry({ key, writerId, seq, stamp, value, context, meta, batch });
};

/**
 * Shrinks the declared range of each atomic batch to the writes that are in this frame. The receiver then
 * treats a partial batch as complete.
 */
function pretendComplete(frame: Frame): Frame {
  const entries = splitIntoBatches(frame.entries).flatMap((group) => {
    const batch = { first: (group[0] as Entry).seq, last: (group.at(-1) as Entry).seq };
    return group.map((entry) => withBatch(entry, entry.batch && batch));
  });
  return Frame.of(frame.bucket, entries);
}

/**
 * Trims a chunk's `claims`, which are the versions that the receiver adds to its version vector. The trimmed
 * `claims` start at the chunk's lowest sequence number, even if that number is in the middle of an atomic
 * batch.
 */
function claimFromLowestSeq(chunk: Chunk): VersionVector {
  const claims = new VersionVector();
  for (const [writerId, lowest] of findLowestSeqs(chunk)) {
    claims.addAll(writerId, atLeast(chunk.claims.get(writerId), lowest));
  }
  return claims;
}

/**
 * Finds the last write that the sender scanned for the chunk. If that write belongs to an atomic batch,
 * removes it from the chunk.
 */
function cutInsideBatch(chunk: Chunk, from: SimPeer): Chunk {
  const [last, ...rest] = collectEntries(chunk.frames);
  if (chunk.frames.length !== 1 || rest.length === 0) return chunk;
  if (!last?.batch) return chunk;
  const shorter = { ...chunk, frames: buildFrames(getOnlyBucket(from).name, rest) };
  return { ...shorter, claims: claimFromLowestSeq(shorter) };
}

/** Splits each multi-op write into separate writes before the replica handles it. */
const separateWrites = injectBugs(() => ({
  replica: (replica) => {
    let sizes: number[] = [];
    intercept(replica, {
      input: (input) => {
        if (input.kind !== 'writes') return input;
        sizes = input.writes.map(({ ops }) => ops.length);
        const writes = input.writes.flatMap((write) => write.ops.map((op) => ({ ...write, ops: [op] })));
        return { ...input, writes };
      },
      step: (step, input) => {
        if (input.kind !== 'writes') return step;
        const outcomes = step.writeOutcomes ?? [];
        const results = outcomes.map((outcome) => (outcome instanceof Error ? [] : outcome));
        // Regroup the results by the original writes.
        const writeOutcomes = sizes.map((size) => results.splice(0, size).flat());
        return { ...step, writeOutcomes };
      },
    });
  },
}));

/** Removes the first write of each batch from the salvaged writes. */
function cutSalvage(input: ReplicaInput): ReplicaInput {
  if (input.kind !== 'salvage') return input;
  return { ...input, entries: input.entries.filter(({ seq, batch }) => seq !== batch?.first) };
}

const batch = (at: number, peer: number, ...keys: string[]): PlanAction => ({
  at,
  peer,
  bucket: 'a',
  do: 'batch',
  writes: keys.map((key) => ({ do: 'set', key, n: 1 })),
});

/**
 * Peer 0 writes an atomic batch. Later, while the clock of peer 0 is ahead, peer 0 overwrites one key of the
 * batch. Peer 2 defers that overwrite because its timestamp is in the future.
 */
const OVERWRITTEN_FROM_THE_FUTURE: readonly PlanAction[] = [
  isolate(1000, 0),
  batch(1100, 0, 'k0', 'k1', 'k2'),
  { at: 30_000, peer: 0, do: 'skew', ms: 3_600_000 },
  { at: 30_100, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 2 },
  { at: 30_200, do: 'resetClocks' },
  { at: 30_300, do: 'heal' },
  { at: 45_000, do: 'heal' },
];

/** Mutants of the rules under "Atomic batches" in docs/internals/replication.md. */
export const BATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'batches: the writer does not mark a batch',
    faults: LINK_FAULTS,
    draw,
    inject: separateWrites,
    expected: TORN,
  },
  {
    name: 'batches: a push ends inside a batch',
    draw,
    inject: rewriteMessages((message) =>
      message.type === 'push' && message.moreFrames
        ? { type: 'push', hops: message.hops, frame: pretendComplete(message.frame) }
        : message,
    ),
    expected: TORN,
  },
  {
    name: 'batches: a chunk ends inside a batch',
    faults: LINK_FAULTS,
    draw,
    inject: rewriteChunks((chunk, from) => (chunk.last || chunk.exact ? chunk : cutInsideBatch(chunk, from))),
    expected: TORN,
  },
  {
    name: 'batches: a claim ends inside a batch',
    faults: LINK_FAULTS,
    draw,
    inject: rewriteClaims(claimFromLowestSeq),
    expected: TORN,
  },
  {
    name: 'batches: a partly overwritten batch is accepted from a graft response',
    draw: { ...draw, setup: { lostPushes: 0.2 } },
    inject: rewriteMessages((message) => {
      if (message.type !== 'push') return message;
      if (message.hops !== 0 || message.moreFrames) return message;
      return { ...message, frame: pretendComplete(message.frame) };
    }),
    expected: TORN,
  },
  {
    name: 'batches: a partly overwritten batch is accepted while writes are deferred',
    plan: scriptPlan(OVERWRITTEN_FROM_THE_FUTURE),
    inject: rewriteChunks((chunk) =>
      chunk.exact ? { ...chunk, frames: chunk.frames.map(pretendComplete) } : chunk,
    ),
    expected: TORN,
  },
  {
    name: 'batches: repair accepts single writes of a batch',
    faults: ['evict', 'cut', 'heal', 'breakLink', 'join', 'salvage', 'backUp'],
    draw: { ...draw, setup: { durableWatermarkIntervalMs: 100, membersOnly: false } },
    inject: rewriteMessages((message, from) => {
      if (message.type !== 'answer') return message;
      const entries = collectEntries(message.frames).map((entry) => withBatch(entry, undefined));
      return { ...message, frames: buildFrames(getOnlyBucket(from).name, entries) };
    }),
    expected: TORN,
  },
  {
    name: 'batches: salvage restores a part of a batch',
    faults: ['diskFull', 'cut', 'start'],
    draw: { ...draw, keys: 60 },
    inject: injectBugs(() => ({ replica: (replica) => intercept(replica, { input: cutSalvage }) })),
    expected: TORN,
  },
];
