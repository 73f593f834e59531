import * as z from 'zod';
import { isId } from '../base/ids.js';
import { isCanonicalUrl } from '../base/addresses.js';
import { DIGEST } from './keys.js';

const digest = z.string().regex(DIGEST);
/** It ends in logs and on terminals. */
export const label = z.string().regex(/^[^\p{Cc}]{1,64}$/u);
const epochMs = z.int().nonnegative();

/** Gives up at the first item that is wrong. `z.array` describes each, and a stranger can put 100,000 into one line. */
export const listOf = (item: z.ZodString): z.ZodType<string[]> =>
  z.custom<string[]>((list) => Array.isArray(list) && list.every((one) => item.safeParse(one).success));

const statement = z.discriminatedUnion('kind', [
  /** The key `subject` is a member. `url`: where it has invited from. */
  z.object({
    kind: z.literal('admit'),
    subject: digest,
    name: label,
    url: z.string().refine(isCanonicalUrl).optional(),
  }),
  /** It never is one again. Of whom it has admitted, and of the tokens that it has made, only `kept` stay. */
  z.object({ kind: z.literal('evict'), subject: digest, kept: listOf(digest) }),
  /** Who signs runs under the peer id `subject`. */
  z.object({ kind: z.literal('peer'), subject: z.string().refine(isId) }),
  /** `subject` is the digest of a token. Times are milliseconds since 1970. */
  z.object({
    kind: z.literal('token'),
    subject: digest,
    name: label,
    grants: listOf(z.string()),
    createdAt: epochMs,
    expiresAt: epochMs.nullable(),
  }),
  z.object({ kind: z.literal('revoke'), subject: digest }),
]);

/** What a member can declare. Nothing is ever taken back: an eviction or a revocation is one statement more. */
export type TrustStatement = z.output<typeof statement>;
export type StatementOf<K extends TrustStatement['kind']> = Extract<TrustStatement, { kind: K }>;

/** What this JSON holds, if it has that shape. */
export function parseAs<T>(shape: z.ZodType<T>, json: string): T | undefined {
  try {
    return shape.safeParse(JSON.parse(json)).data;
  } catch {
    return undefined;
  }
}

const envelope = z.strictObject({ says: z.string(), key: z.string(), signature: z.string() });

/** A statement as it is kept and sent: `says` is its JSON, and these very characters are signed. Not verified yet. */
export function readRecord(
  json: string,
): (z.output<typeof envelope> & { statement: TrustStatement }) | undefined {
  const record = parseAs(envelope, json);
  const parsed = record && parseAs(statement, record.says);
  return parsed && { ...record, statement: parsed };
}
