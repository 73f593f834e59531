import * as z from 'zod';
import { isId } from '../base/ids.ts';
import { isCanonicalUrl } from '../base/address-checks.ts';
import { LABEL_WORD } from '../placement/selectors.ts';
import { DIGEST } from './key-fingerprint.ts';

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
export const failFastList = <T>(item: z.ZodType<T>): z.ZodType<T[]> =>
  z.custom<T[]>((list) => Array.isArray(list) && list.every((value) => item.safeParse(value).success));

const isDigest = (value: unknown): boolean => typeof value === 'string' && DIGEST.test(value);
/** A new peer parses thousands of digests, so this list does not run a schema for each. */
const digests = z.custom<string[]>((list) => Array.isArray(list) && list.every(isDigest));

const serial = z.int().nonnegative();

const statement = z.discriminatedUnion('kind', [
  /**
   * Admits the public key `subject`. If `subject` is the key of the peer that invited the signer,
   * `url` is the address of `subject`.
   */
  z.object({
    kind: z.literal('admit'),
    subject: digest,
    name: label,
    url: z.string().refine(isCanonicalUrl).optional(),
    /** Present if `subject` was invited. The labels of its latest invitation count. */
    labels: signedLabels.optional(),
    /** The signer's clock. It gives `subject` its rank, and orders its invitations. */
    at: epochMs.optional(),
    /** The key from which the signer counts seniority. */
    root: clusterRoot.optional(),
  }),
  /**
   * Permanently evicts the public key `subject` from the cluster. What that key has signed becomes void, except
   * its admissions of the keys in `kept`, and the records whose ids are in `records`.
   */
  z.object({ kind: z.literal('evict'), subject: digest, kept: digests, records: digests }),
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
    token: z.object({ by: digest, serial }).optional(),
  }),
  /** Ends the tokens of the key `subject` whose serial is at most `upTo`, and is not in `except`. */
  z.object({ kind: z.literal('purge'), subject: digest, upTo: serial, except: failFastList(serial) }),
]);

/** A statement that a peer can sign. An eviction or revocation is itself a new statement. */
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

const envelope = z.strictObject({ text: z.string(), key: z.string(), signature: z.string() });

/** Parses a record without verifying its signature. `text` is the exact signed JSON text of the statement. */
export function readRecord(
  json: string,
): (z.output<typeof envelope> & { statement: TrustStatement }) | undefined {
  const record = parseAs(envelope, json);
  if (!record) return undefined;
  const parsed = parseAs(statement, record.text);
  return parsed && { ...record, statement: parsed };
}

/**
 * Whether a record has the format of an unreleased version, whose admissions could restrict a peer. `readRecord`
 * rejects such a record, and its signature is invalid in the current format.
 */
export const hasUnreleasedFormat = (json: string): boolean => json.startsWith('{"says":');
