import * as z from 'zod';
import { isId } from '../base/ids.js';
import { isCanonicalUrl } from '../base/address-checks.js';
import { LABEL_WORD } from '../placement/selectors.js';
import { catalogStatement } from '../placement/statements.js';
import { DIGEST } from './key-fingerprint.js';

const digest = z.string().regex(DIGEST);
/** A display name. It appears in logs and terminals, so control characters are not allowed. */
export const label = z.string().regex(/^[^\p{Cc}]{1,64}$/u);
export const epochMs = z.int().nonnegative();
const MAX_SIGNED_LABELS = 16;
const labelWord = z.string().regex(LABEL_WORD);
export const signedLabels = z
  .record(labelWord, labelWord)
  .refine((labels) => Object.keys(labels).length <= MAX_SIGNED_LABELS);
/** The most senior key of a cluster, and the time of its first admission. */
export const clusterRoot = z.object({ key: digest, at: epochMs });
export type ClusterRoot = z.output<typeof clusterRoot>;

/**
 * A list schema that stops at the first invalid item. `z.array` would build an error for every invalid item,
 * which is expensive if an attacker sends 100,000 of them.
 */
export const failFastList = <T>(item: z.ZodType<T>): z.ZodType<T[]> =>
  z.custom<T[]>((list) => Array.isArray(list) && list.every((value) => item.safeParse(value).success));

const isDigest = (value: unknown): boolean => typeof value === 'string' && DIGEST.test(value);
/** A new peer parses thousands of digests, so this list does not run a schema for each. */
const digests = z.custom<string[]>((list) => Array.isArray(list) && list.every(isDigest));

/** When a key joined its cluster, and the digest of that cluster's root key. */
export const keyOrigin = z.object({ cluster: digest, at: epochMs });
export type KeyOrigin = z.output<typeof keyOrigin>;

/** Identifies a checkpoint. */
export const checkpointRef = z.object({ subject: digest, cutoff: epochMs });
export type CheckpointRef = z.output<typeof checkpointRef>;

/** A digest of the records that were old at the time `at`. See `computeOldRecords`. */
export const oldRecords = z.object({ at: epochMs, digest });
export type OldRecords = z.output<typeof oldRecords>;

/** What a checkpoint retains of the admissions of one key. `labels` and `at` are from its latest invitation. */
const settledKey = z.object({
  subject: digest,
  name: label,
  role: z.literal('member').optional(),
  labels: signedLabels.optional(),
  at: epochMs.optional(),
  rank: z.number().optional(),
});
export type SettledKey = z.output<typeof settledKey>;

const serial = z.int().nonnegative();

const statement = z.discriminatedUnion('kind', [
  /**
   * Admits the public key `subject` as a cluster member. If `subject` is the member that invited the signer,
   * `url` is the address of `subject`.
   */
  z.object({
    kind: z.literal('admit'),
    subject: digest,
    name: label,
    url: z.string().refine(isCanonicalUrl).optional(),
    /** Absent for an admin. */
    role: z.literal('member').optional(),
    /** Present if `subject` was invited. The labels of its latest invitation count. */
    labels: signedLabels.optional(),
    /** The signer's clock. It orders the seniority of the keys that the signer has admitted. */
    at: epochMs.optional(),
    /** The key from which the signer counts seniority. */
    root: clusterRoot.optional(),
    /** Present if `subject` was unknown to the signer, but already belonged to a cluster. */
    origin: keyOrigin.optional(),
    /** The checkpoint that `subject` has offered to the signer. */
    offered: checkpointRef.optional(),
  }),
  /**
   * Permanently evicts the public key `subject` from the cluster. What that key has signed becomes invalid,
   * except the records whose ids are in `records`, and its admissions of the admins in `kept`.
   */
  z.object({
    kind: z.literal('evict'),
    subject: digest,
    kept: digests,
    records: digests.optional(),
    at: epochMs.optional(),
  }),
  /** Declares that the signer has the peer id `subject`. */
  z.object({ kind: z.literal('peer'), subject: z.string().refine(isId), serial: serial.optional() }),
  /** `subject` is the digest of a token. Times are milliseconds since 1970. */
  z.object({
    kind: z.literal('token'),
    subject: digest,
    name: label,
    grants: failFastList(z.string()),
    createdAt: epochMs,
    expiresAt: epochMs.nullable(),
    /** Increases with each token of the signer. Default: `createdAt`. */
    serial: serial.optional(),
  }),
  z.object({
    kind: z.literal('revoke'),
    subject: digest,
    at: epochMs.optional(),
    /** Identifies the record of the token, so that a peer can tell when that record can no longer return. */
    token: z.object({ id: digest, by: digest, serial }).optional(),
  }),
  /** Ends the tokens of the key `subject` whose serial is at most `upTo`, and is not in `except`. */
  z.object({
    kind: z.literal('purge'),
    subject: digest,
    upTo: serial,
    except: failFastList(serial),
    /** The record of the token with the serial `upTo`. It proves that the purge ends no future token. */
    last: z.string(),
    at: epochMs,
  }),
  /** The state of the signer, which is also the `subject`. It replaces those with a lower serial. */
  z.object({
    kind: z.literal('presence'),
    subject: digest,
    serial,
    /** When the signer was last in sync with its neighbours. */
    at: epochMs.optional(),
    /** The checkpoint that the signer has adopted. */
    checkpoint: digest.optional(),
    /** When the signer last received a record whose date it could not confirm. */
    lateAt: epochMs.optional(),
    /** The records that `lateAt` accounts for. Until its first sweep, a peer has both from its inviter. */
    oldRecords: oldRecords.optional(),
    /** The checkpoint that the signer would adopt if it were not on probation. */
    deferred: digest.optional(),
    /** The evicted keys that the signer's `security.trustedPeers` still lists. */
    listed: digests.optional(),
  }),
  /** Replaces the admissions up to the time `cutoff`. `subject` is a digest of the other fields. */
  z.object({
    kind: z.literal('checkpoint'),
    ...checkpointRef.shape,
    root: clusterRoot,
    /** The digests of the root keys of this cluster, and of the clusters that have merged with it. */
    clusters: digests,
    keys: failFastList(settledKey),
    /**
     * The ids of the records that stay valid although their signers are forgotten, and of the replaced admissions
     * that a later eviction of their signer must keep.
     */
    records: digests,
    /** The forgotten keys that `cutoff` alone does not keep out, each until the cutoff reaches `until`. */
    banned: failFastList(z.object({ key: digest, until: epochMs })),
    /** The earlier checkpoints that membership proofs still need. */
    previous: digests,
  }),
  z.object({ kind: z.literal('catalog'), subject: catalogStatement }),
]);

/** A statement that a member can sign. An eviction or revocation is itself a new statement. */
export type TrustStatement = z.output<typeof statement>;
export type StatementOf<K extends TrustStatement['kind']> = Extract<TrustStatement, { kind: K }>;

/** Parses JSON against a schema. Returns `undefined` if the JSON is invalid or does not match. */
export function parseAs<T>(shape: z.ZodType<T>, json: string): T | undefined {
  try {
    return shape.safeParse(JSON.parse(json)).data;
  } catch {
    return undefined;
  }
}

const envelope = z.strictObject({ says: z.string(), key: z.string(), signature: z.string() });

/** Parses a record without verifying its signature. `says` is the exact signed JSON text of the statement. */
export function readRecord(
  json: string,
): (z.output<typeof envelope> & { statement: TrustStatement }) | undefined {
  const record = parseAs(envelope, json);
  if (!record) return undefined;
  const parsed = parseAs(statement, record.says);
  return parsed && { ...record, statement: parsed };
}
