/** Parses the keys that verify JWTs. The key determines the algorithms, so a token cannot choose a weaker one. */
import { createPublicKey, type KeyObject } from 'node:crypto';
import * as z from 'zod';
import { RumeurError } from '../../model/base/errors.ts';
import { computeDigest } from '../../model/security/key-fingerprint.ts';

/** A token is checked against at most this many keys, which is therefore also the limit for a key file. */
export const MAX_CANDIDATE_KEYS = 4;
const MIN_RSA_BITS = 2048;
const PEM_BLOCK = /-----BEGIN [A-Z ]+-----[^-]+-----END [A-Z ]+-----/g;

/** By the curve of a key, or by its type if it has no curve. */
const ALGORITHMS_BY_KIND: Readonly<Record<string, readonly string[]>> = {
  RSA: ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  'P-256': ['ES256'],
  'P-384': ['ES384'],
  'P-521': ['ES512'],
  Ed25519: ['EdDSA', 'Ed25519'],
};
export const ALGORITHMS = Object.values(ALGORITHMS_BY_KIND).flat();

export interface PublicKey {
  /** Identifies the key material across reloads. */
  readonly digest: string;
  /** A key without a `kid` matches every token. */
  readonly kid?: string | undefined;
  readonly algorithms: readonly string[];
  readonly jwk: object;
}

/** @throws if the key is weak, or of an unsupported type */
function toPublicKey(key: KeyObject): PublicKey {
  const jwk = key.export({ format: 'jwk' });
  const algorithms = ALGORITHMS_BY_KIND[jwk.crv ?? jwk.kty ?? ''];
  const isWeak = jwk.kty === 'RSA' && (key.asymmetricKeyDetails?.modulusLength ?? 0) < MIN_RSA_BITS;
  if (!algorithms || isWeak) throw new Error('the key is weak or unsupported');
  return { digest: computeDigest(JSON.stringify(jwk)), algorithms, jwk };
}

const createKeyFileError = (problem: string, cause?: unknown): RumeurError =>
  new RumeurError('CONFIG_INVALID', problem, {
    cause,
    hint: 'write the public key with: openssl pkey -in app.key -pubout -out app.pub',
  });

/** @throws RumeurError `CONFIG_INVALID` */
export function parsePemKeys(text: string): PublicKey[] {
  // A peer must be able to start after the only key was removed.
  if (text.trim() === '') return [];
  // Node.js would derive the public key, but a thief of any peer's files could then sign tokens.
  if (text.includes('PRIVATE KEY')) throw createKeyFileError('found a private key, expected a public key');
  const blocks = text.match(PEM_BLOCK) ?? [];
  if (blocks.length === 0 || blocks.length > MAX_CANDIDATE_KEYS) {
    throw createKeyFileError(`expected 1 to ${MAX_CANDIDATE_KEYS} public keys in PEM format`);
  }
  try {
    return blocks.map((block) => toPublicKey(createPublicKey(block)));
  } catch (cause) {
    const expected = `Ed25519, P-256, P-384, P-521, or RSA with at least ${MIN_RSA_BITS} bits`;
    throw createKeyFileError(`found an unusable key, expected ${expected}`, cause);
  }
}

const keySet = z.object({ keys: z.array(z.unknown()) });
const signatureKey = z.looseObject({
  kid: z.string().exactOptional(),
  alg: z.string().exactOptional(),
  use: z.literal('sig').exactOptional(),
  key_ops: z
    .array(z.string())
    .refine((operations) => operations.includes('verify'))
    .exactOptional(),
  // A private key that was published proves nothing.
  d: z.never().exactOptional(),
});

function parseJwk(entry: unknown): PublicKey | undefined {
  try {
    const jwk = signatureKey.parse(entry);
    const key = toPublicKey(createPublicKey({ key: jwk, format: 'jwk' }));
    const algorithms = key.algorithms.filter((name) => jwk.alg === undefined || name === jwk.alg);
    return algorithms.length > 0 ? { ...key, kid: jwk.kid, algorithms } : undefined;
  } catch {
    // A reader ignores the keys that it cannot use (RFC 7517, section 5).
    return undefined;
  }
}

/** @throws if the text is not a JSON Web Key Set */
export function parseJwks(text: string): PublicKey[] {
  try {
    const { keys } = keySet.parse(JSON.parse(text));
    return keys.flatMap((entry) => parseJwk(entry) ?? []);
  } catch (cause) {
    throw new Error('the response is not a JSON Web Key Set', { cause });
  }
}
