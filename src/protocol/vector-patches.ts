/*
 * Sends a version vector as a patch against the previous vector sent on the same link.
 *
 * For each bucket and direction, both peers remember the last vector that `usesBase` accepts. This vector is
 * the base for the next patch. Links are ordered and lossless, so both peers have the same base. The sender
 * must pass every message that `isPatchable` accepts through `compress`, and the receiver through `expand`,
 * in the order in which the messages are sent.
 */
import { equalBytes } from '../model/base/bytes.ts';
import type { BucketName } from '../model/base/ids.ts';
import type { VersionVector } from '../model/vector/version-vector.ts';
import { MAX_ELEMENTS, TARGET_PART_INTERVALS } from './limits.ts';
import { MalformedMessage } from './codec/fields.ts';
import type {
  Chunk,
  DeltaRequest,
  DifferMessage,
  MembersMessage,
  PeerMessage,
  PatchRef,
  VectorReport,
  Vectors,
} from './messages.ts';

/** Limits the memory that the patches of one message can allocate. */
const MAX_EXPANDED_INTERVALS = 2 * MAX_ELEMENTS;

export type VectorMessage = Vectors | DeltaRequest | MembersMessage;

/** The previous vector of each bucket, in one direction of a link. */
export type PatchBases = Map<BucketName, VersionVector>;

/**
 * Whether a vector may be sent as a patch, and becomes the next base. Every anti-entropy round repeats the
 * `vectors` message. In other messages, only a large vector is worth the cost of copying and hashing it.
 * The empty vector of a joining peer must not replace its GC watermark, which is a better base.
 */
const usesBase = (message: VectorMessage, vector: VersionVector): boolean =>
  message.type === 'vectors' ? vector.size > 0 : vector.isLarge;

/** Whether the message contains a patch, or a vector that `usesBase` accepts. */
export function isPatchable(message: PeerMessage): message is VectorMessage {
  if (message.type === 'vectors') return true;
  if (message.type !== 'deltaRequest' && message.type !== 'members') return false;
  if (message.patches) return true;
  if (message.type === 'deltaRequest') return message.vector.isLarge || message.gcWatermark.isLarge;
  return message.records.some(({ vectors }) => vectors.some(isLarge));
}

const isLarge = ([, vector]: readonly [BucketName, VersionVector]): boolean => vector.isLarge;

/** Returns a copy of the message with each vector replaced. Vectors are visited in index order. */
export function mapVectors<M extends VectorMessage | VectorReport>(
  message: M,
  replace: (bucket: BucketName, vector: VersionVector, index: number) => VersionVector,
): M {
  let index = 0;
  const mapAll = (vectors: Vectors['buckets']): Vectors['buckets'] =>
    vectors.map(([bucket, vector]) => [bucket, replace(bucket, vector, index++)]);
  switch (message.type) {
    case 'deltaRequest':
      return {
        ...message,
        vector: replace(message.bucket, message.vector, 0),
        gcWatermark: replace(message.bucket, message.gcWatermark, 1),
      };
    case 'vectors':
    case 'vectorReport':
      return { ...message, buckets: mapAll(message.buckets) };
    case 'members':
      return {
        ...message,
        records: message.records.map((record) => ({ ...record, vectors: mapAll(record.vectors) })),
      };
  }
}

/**
 * Replaces each vector with a patch, if the patch is shorter.
 * @param receiverHas returns whether the receiver has a bucket. Patches are used only for those buckets,
 *   because the receiver keeps no base vector for others.
 * @param firstReceived the fallback for a large vector that has outgrown its base
 */
export function compress(
  message: VectorMessage,
  bases: PatchBases,
  receiverHas: (bucket: BucketName) => boolean,
  firstReceived?: PatchBases,
): VectorMessage {
  const patches: PatchRef[] = [];
  let removedCount = 0;
  const compressed = mapVectors(message, (bucket, vector, index) => {
    if (!usesBase(message, vector) || !receiverHas(bucket)) return vector;
    const base = chooseBase(vector, bases.get(bucket), firstReceived?.get(bucket));
    bases.set(bucket, vector.clone());
    if (!base) return vector;
    const { rows, removed } = vector.diff(base);
    // The hash of the base is almost as long as a row, so a patch must save at least one row.
    if (rows.size + removed.length >= vector.size) return vector;
    // Only vectors can move to a `vectorPart`, so the lists of removed rows must stay short.
    if (removedCount + removed.length > TARGET_PART_INTERVALS) return vector;
    removedCount += removed.length;
    patches.push({ index, base: base.hash(), removed });
    return rows;
  });
  return patches.length === 0 ? message : { ...compressed, patches };
}

function chooseBase(
  vector: VersionVector,
  previous: VersionVector | undefined,
  fallback: VersionVector | undefined,
): VersionVector | undefined {
  if (!fallback || !vector.isLarge) return previous;
  if (!previous) return fallback;
  // The previous vector was sent during a first sync, which has now ended.
  const hasCaughtUp = previous.size < fallback.size && fallback.size <= vector.size;
  return hasCaughtUp ? fallback : previous;
}

/**
 * The inverse of `compress`.
 * @param has returns whether this peer has a bucket
 * @param firstSent the sender's `firstReceived`
 * @throws MalformedMessage if the base of a patch is unknown, or the expanded vectors are too large
 */
export function expand(
  message: VectorMessage,
  bases: PatchBases,
  has: (bucket: BucketName) => boolean,
  firstSent?: PatchBases,
): VectorMessage {
  const patches = new Map(message.patches?.map((patch) => [patch.index, patch]));
  const findBase = (bucket: BucketName, patch: PatchRef): VersionVector | undefined => {
    const base = bases.get(bucket);
    return base && equalBytes(base.hash(), patch.base) ? base : firstSent?.get(bucket);
  };
  let intervals = 0;
  return mapVectors(message, (bucket, rows, index) => {
    const patch = patches.get(index);
    const vector = patch ? applyPatch(findBase(bucket, patch), patch, rows) : rows;
    intervals += vector.intervalCount();
    if (intervals > MAX_EXPANDED_INTERVALS) {
      throw new MalformedMessage('patches expand to too many intervals');
    }
    if (usesBase(message, vector) && has(bucket)) bases.set(bucket, vector.clone());
    return vector;
  });
}

/** The responses of a first sync repeat the sender's vector. They use the base, but do not replace it. */
type SyncResponse = Chunk | DifferMessage;

function mapResponseVectors(
  message: SyncResponse,
  replace: (vector: VersionVector, index: number) => VersionVector,
): SyncResponse {
  if (message.type === 'chunk') return { ...message, claims: replace(message.claims, 0) };
  if (!message.start) return message;
  const vector = replace(message.start.vector, 0);
  const gcWatermark = replace(message.start.gcWatermark, 1);
  return { ...message, start: { ...message.start, vector, gcWatermark } };
}

/** Replaces the large vectors of a response with patches. The caller must send the result at once. */
export function compressResponse(
  message: SyncResponse,
  bucket: BucketName,
  { sent, queue }: LinkPatches,
): SyncResponse {
  const base = sent.get(bucket);
  // A queued message may replace the base before this one is sent.
  if (!base?.isLarge || queue) return message;
  const patches: PatchRef[] = [];
  const compressed = mapResponseVectors(message, (vector, index) => {
    // The patch would list more removed rows than the vector has.
    if (vector.size < base.size / 2) return vector;
    const patch = vector.compactDiff(base);
    if (!patch) return vector;
    patches.push({ index, base: base.hash(), removed: patch.removed });
    return patch.rows;
  });
  return patches.length === 0 ? message : { ...compressed, bucket, patches };
}

/**
 * The inverse of `compressResponse`.
 * @throws MalformedMessage if the base of a patch is unknown
 */
export function expandResponse(message: SyncResponse, bases: PatchBases): SyncResponse {
  const { bucket, patches } = message;
  if (!patches) return message;
  const base = bucket === undefined ? undefined : bases.get(bucket);
  return mapResponseVectors(message, (rows, index) => {
    const patch = patches.find((candidate) => candidate.index === index);
    return patch ? applyPatch(base, patch, rows) : rows;
  });
}

function applyPatch(base: VersionVector | undefined, patch: PatchRef, rows: VersionVector): VersionVector {
  // With another base, this peer could believe that the sender has a write that it lacks.
  if (!base || !equalBytes(base.hash(), patch.base)) {
    throw new MalformedMessage('the base vector of a patch is unknown');
  }
  return base.patched({ rows, removed: patch.removed });
}

/** Copies the large vectors that a compressed `vectors` message carries whole. */
function copyWholeVectors({ buckets, patches = [] }: Vectors): Vectors['buckets'] {
  const patched = new Set(patches.map(({ index }) => index));
  const whole = buckets.filter((row, index) => isLarge(row) && !patched.has(index));
  return whole.map(([bucket, vector]) => [bucket, vector.clone()]);
}

/** The patch state of a link. */
export class LinkPatches {
  readonly sent: PatchBases = new Map();
  readonly received: PatchBases = new Map();
  /**
   * Snapshots of the large local version vectors, taken when `hello` was sent. A bucket stays in this map
   * until the two peers have agreed on the first base vector for that bucket.
   */
  readonly pending = new Map<BucketName, VersionVector>();
  /**
   * Outgoing messages that wait until `pending` is empty. Queueing starts at the first patchable message,
   * and includes all later messages to keep their order.
   */
  queue: (VectorMessage | Uint8Array)[] | undefined;
  queuedBytes = 0;
  /**
   * The whole large vectors of the first `vectors` message in each direction. They never change, so they can be
   * bases for the opposite direction. A new peer would otherwise send back every row that it has received.
   */
  #firstSent: PatchBases | undefined;
  #firstReceived: PatchBases | undefined;

  compress(message: VectorMessage, receiverHas: (bucket: BucketName) => boolean): VectorMessage {
    const compressed = compress(message, this.sent, receiverHas, this.#firstReceived);
    if (compressed.type === 'vectors') this.#firstSent ??= new Map(copyWholeVectors(compressed));
    return compressed;
  }

  /** @throws MalformedMessage */
  expand(message: VectorMessage, has: (bucket: BucketName) => boolean): VectorMessage {
    if (message.type === 'vectors' && !this.#firstReceived) {
      const held = copyWholeVectors(message).filter(([bucket]) => has(bucket));
      this.#firstReceived = new Map(held);
    }
    return expand(message, this.received, has, this.#firstSent);
  }
}
