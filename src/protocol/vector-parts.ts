/*
 * Splits a message whose version vectors grow with buckets times writers.
 *
 * The sender moves the vectors into `vectorPart` messages, which directly precede the message, and leaves
 * empty vectors in their place. The receiver handles nothing until the message itself arrives, so it never sees
 * half of an announcement. Splitting follows `compress`, and joining precedes `expand`.
 */
import { VersionVector } from '../model/vector/version-vector.ts';
import { MalformedMessage } from './codec/fields.ts';
import { MAX_BUCKETS, MAX_SENT_INTERVALS, TARGET_PART_INTERVALS } from './limits.ts';
import type { MembersMessage, PeerMessage, VectorPart, VectorReport, Vectors } from './messages.ts';
import { mapVectors } from './vector-patches.ts';

/** A `members` message holds one record of any size, after smaller ones that add up to at most one part. */
const MAX_WAITING_INTERVALS = MAX_SENT_INTERVALS + 2 * TARGET_PART_INTERVALS;
/** An empty vector takes one byte on the wire and 250 in memory, so the number of vectors has a limit too. */
const MAX_WAITING_VECTORS = MAX_BUCKETS + TARGET_PART_INTERVALS;

/** Returns the messages to send, in order. A small message stays as it is. */
export function splitVectors(message: PeerMessage): PeerMessage[] {
  if (!hasManyVectors(message)) return [message];
  const parts: VectorPart[] = [];
  let vectors: VersionVector[] = [];
  let size = 0;
  for (const vector of listVectors(message)) {
    const isFull = size + measureVector(vector) > TARGET_PART_INTERVALS || vectors.length === MAX_BUCKETS;
    if (isFull && vectors.length > 0) {
      parts.push({ type: 'vectorPart', vectors });
      vectors = [];
      size = 0;
    }
    vectors.push(vector);
    size += measureVector(vector);
  }
  if (parts.length === 0) return [message];
  // The last vectors move too, because a part lists each writer id only once.
  parts.push({ type: 'vectorPart', vectors });
  const rest = mapVectors(message, () => new VersionVector());
  return [...parts, rest];
}

/** Counts the intervals of a vector. An empty vector counts as one, because it takes memory too. */
export const measureVector = (vector: VersionVector): number => Math.max(1, vector.intervalCount());

type SplittableMessage = Vectors | VectorReport | MembersMessage;

const hasManyVectors = (message: PeerMessage): message is SplittableMessage =>
  message.type === 'vectors' || message.type === 'vectorReport' || message.type === 'members';

function listVectors(message: SplittableMessage): VersionVector[] {
  const rows =
    message.type === 'members' ? message.records.flatMap(({ vectors }) => vectors) : message.buckets;
  return rows.map(([, vector]) => vector);
}

/** The vectors that have arrived on a link ahead of their message. */
export class VectorParts {
  readonly #waiting: VersionVector[] = [];
  #size = 0;

  /** @throws MalformedMessage */
  add({ vectors }: VectorPart): void {
    for (const vector of vectors) this.#size += measureVector(vector);
    if (this.#size > MAX_WAITING_INTERVALS) {
      throw new MalformedMessage('vector parts have too many intervals');
    }
    if (this.#waiting.length + vectors.length > MAX_WAITING_VECTORS) {
      throw new MalformedMessage('vector parts have too many vectors');
    }
    this.#waiting.push(...vectors);
  }

  /**
   * Puts the waiting vectors back into their message. Call it for every received message.
   * @throws MalformedMessage
   */
  join(message: PeerMessage): PeerMessage {
    if (this.#waiting.length === 0 || message.type === 'vectorPart') return message;
    if (!hasManyVectors(message)) {
      throw new MalformedMessage(`${message.type} follows a vector part`);
    }
    const waiting = this.#waiting.splice(0);
    this.#size = 0;
    return mapVectors(message, (_, vector, index) => waiting[index] ?? vector);
  }
}
