/* The wire format of the replies about keys. The library decodes their values. */
import * as z from 'zod';
import { count, type Infer, peerRef, policy, reply } from './shared-reply-fields.ts';

const key = z.string();
const tags = z.array(z.string()).exactOptional();
const found = z.boolean().describe('whether there is a value');
const omitted = count
  .exactOptional()
  .describe('the size in bytes of a value that was omitted because it exceeds `maxValueBytes`');

export const value = z.unknown().describe('any JSON');
/** The reply fields for a value: `value` holds a JSON value, and `bytes` holds the size of a binary value. */
export const valueFields = { value: value.optional(), bytes: count.exactOptional() };

export const written = {
  version: z.string().describe('the id of the write'),
  timestamp: z.string().describe('the hybrid logical clock value of the write, as 16 hex digits'),
};
export const changed = {
  found,
  version: written.version.exactOptional(),
  timestamp: written.timestamp.exactOptional(),
};
export const ackedBy = z
  .array(peerRef)
  .exactOptional()
  .describe('returned if `acks` asks for a quorum: the peers that have the write on disk');

const writtenAt = z
  .number()
  .exactOptional()
  .describe('when the value was written, in milliseconds since 1970');

export const row = z.strictObject({
  key,
  ...valueFields,
  ...written,
  writtenAt,
  siblings: count.exactOptional(),
  expiresAt: z.number().exactOptional(),
  tags,
  ephemeral: z.literal(true).exactOptional().describe('the value disappears when its writer is gone'),
});
export const listedRow = row.extend({
  by: z.string().exactOptional().describe('the name of the peer that wrote the value, if known'),
  omitted,
});
export const keySize = z.strictObject({
  key,
  bytes: count.describe('the size of the key and its current values as stored, or 0 if it has no value'),
  members: count.exactOptional().describe('in a set bucket: the number of members that `bytes` covers'),
  after: z
    .string()
    .exactOptional()
    .describe('present if the set has more members; pass it to `size`, and add the results'),
});
export type KeySize = Infer<typeof keySize>;
export const siblings = z.strictObject({
  key,
  values: z.array(z.strictObject({ ...valueFields, ...written, writtenAt })),
});

export const change = z.strictObject({
  bucket: z.string(),
  ...row.shape,
  deleted: z.literal(true).exactOptional().describe('the key no longer has a value'),
  member: z.string().exactOptional().describe('in a set: the member that was added or removed'),
  added: z.boolean().exactOptional(),
});

/** The reply of a read of one key. */
export const lookup = <T extends z.ZodType>(item: T): z.ZodObject<{ value: T }> =>
  reply(item).extend({
    found,
    isBehind: z.literal(true).exactOptional().describe('with `purpose`: a cache must not store this value'),
    context: z
      .string()
      .nullable()
      .exactOptional()
      .describe(
        'returned if `siblings` was set: the causal context; pass it to a write to replace these values',
      ),
  });

/** The reply of a paged read. */
export const page = <T extends z.ZodType>(item: T): z.ZodObject<{ value: z.ZodArray<T> }> =>
  reply(z.array(item)).extend({
    more: z.literal(true).exactOptional().describe('there may be more pages'),
    after: z.string().exactOptional().describe('where the next page begins; present if `more` is true'),
  });

const explainedArrival = z.strictObject({
  /** Milliseconds since 1970. */
  at: z.number(),
  /**
   * How the write arrived. `written` means that the local peer created the write. `committed` means that the
   * bucket's voters committed it. The other values mean that the remote peer named in `peer` sent it, by
   * broadcast (`push`), anti-entropy (`delta`) or repair (`repair`).
   */
  via: z.enum(['written', 'committed', 'push', 'delta', 'repair']),
  peer: peerRef.exactOptional(),
});
/** When and how a write reached this peer. @interface */
export type ExplainedArrival = Infer<typeof explainedArrival>;

const explainedWrite = z.strictObject({
  ...written,
  /** In a set: the member that the write added or removed. */
  member: z.string().exactOptional(),
  /** When the value expires, in milliseconds since 1970. */
  expiresAt: z.number().exactOptional(),
  /** The remaining TTL of a current write; 0 once it has expired. */
  ttlMs: count.exactOptional(),
  /** The number of tags on the write. Present only for a current write that has tags. */
  tags: count.exactOptional(),
  /**
   * Present for an ephemeral key. `host` is the peer that serves its writer. Readers see the value only
   * while the state is `live`. It is `released` once the writer is gone.
   */
  ephemeral: z
    .strictObject({ host: peerRef, state: z.enum(['live', 'unreachable', 'released']) })
    .exactOptional(),
  /**
   * The wall-clock part of the timestamp, in milliseconds since 1970. `null` in a leader bucket, whose
   * timestamps are logical.
   */
  time: z.number().nullable(),
  writerId: z.string(),
  /** The peer that uses, or used, this writer id; `null` if unknown. */
  peer: peerRef.nullable(),
  /**
   * When and how the write arrived. `null` if the write arrived before this peer started, or so long ago that
   * the peer no longer has a record of its arrival.
   */
  received: explainedArrival.nullable(),
});
/** A write, as `explain` reports it. @interface */
export type ExplainedWrite = Infer<typeof explainedWrite>;

const replacedWrite = explainedWrite.extend({
  /**
   * The first 200 bytes of the JSON text, or `null` for a delete. The preview is empty if the peer has erased
   * it, which happens when the key is deleted or given a TTL.
   */
  preview: z.string().nullable(),
  /** The size of the full JSON text in bytes, or 0 if there is no preview. */
  bytes: count,
  /** Milliseconds since 1970. */
  replacedAt: z.number(),
  /** The delete that replaced the write, also after garbage collection has removed it from `writes`. */
  deletedBy: explainedWrite.exactOptional(),
});
/**
 * A write that was replaced by a later write at this peer.
 * @interface
 */
export type ReplacedWrite = Infer<typeof replacedWrite>;

export const explanation = z.strictObject({
  bucket: z.string(),
  shard: z.int().exactOptional(),
  key,
  policy,
  writes: z.array(
    explainedWrite.extend({ ...valueFields, omitted, deleted: z.literal(true).exactOptional() }),
  ),
  replaced: z.array(replacedWrite),
  context: z.string().exactOptional(),
  more: z.boolean(),
});
