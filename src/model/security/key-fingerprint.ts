import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';

/** SHA-256 in base64url. */
export const DIGEST = /^[\w-]{43}$/;
export const computeDigest = (data: string | Uint8Array): string => hash('sha256', data, 'base64url');

/**
 * Returns the SHA-256 fingerprint of a public key, which identifies a peer. It is computed in the same way
 * as an HTTP public key pin (RFC 7469, section 2.4).
 * @param publicKey SubjectPublicKeyInfo in base64url
 */
export const computeFingerprint = (publicKey: string): string =>
  computeDigest(Buffer.from(publicKey, 'base64url'));

/**
 * Signs with the local peer's private key, and verifies signatures against other public keys. Keys and
 * signatures are encoded as base64url.
 */
export interface Signer {
  readonly publicKey: string;
  sign(text: string): string;
  /** Never throws, even for malformed input. */
  verify(publicKey: string, text: string, signature: string): boolean;
}
