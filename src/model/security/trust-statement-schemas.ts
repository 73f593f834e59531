import * as z from 'zod';
import { isId } from '../base/ids.js';
import { isCanonicalUrl } from '../base/address-checks.js';
import { LABEL_WORD } from '../placement/selectors.js';
import { catalogStatement } from '../placement/statements.js';
import { DIGEST } from './key-fingerprint.js';

const digest = z.string().regex(DIGEST);
/** A display name. It appears in logs and terminals, so control characters are not allowed. */
export const label = z.string().regex(/^[^\p{Cc}]{1,64}$/u);
const epochMs = z.int().nonnegative();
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
export const failFastList = (item: z.ZodString): z.ZodType<string[]> =>
  z.custom<string[]>((list) => Array.isArray(list) && list.every((value) => item.safeParse(value).success));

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
  }),
  /**
   * Permanently evicts the public key `subject` from the cluster. What that key has signed becomes invalid,
   * except the records whose ids are in `records`, and its admissions of the admins in `kept`.
   */
  z.object({
    kind: z.literal('evict'),
    subject: digest,
    kept: failFastList(digest),
    records: failFastList(digest).optional(),
  }),
  /** Declares that the signer has the peer id `subject`. */
  z.object({ kind: z.literal('peer'), subject: z.string().refine(isId) }),
  /** `subject` is the digest of a token. Times are milliseconds since 1970. */
  z.object({
    kind: z.literal('token'),
    subject: digest,
    name: label,
    grants: failFastList(z.string()),
    createdAt: epochMs,
    expiresAt: epochMs.nullable(),
  }),
  z.object({ kind: z.literal('revoke'), subject: digest }),
  z.object({ kind: z.literal('catalog'), subject: catalogStatement }),
]);

/**
 * A statement that a member can sign. Statements are never deleted. An eviction or revocation is itself a new
 * statement.
 */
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
