import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';

/** SHA-256 in base64url. */
export const DIGEST = /^[\w-]{43}$/;
export const computeDigest = (data: string | Uint8Array): string => hash('sha256', data, 'base64url');

/** Names a member: the digest of its public key, as pins have it (RFC 7469, 2.4). @param publicKey SubjectPublicKeyInfo in base64url */
export const computeFingerprint = (publicKey: string): string =>
  computeDigest(Buffer.from(publicKey, 'base64url'));

/** One's own key pair, and the means to check what others have signed. Keys and signatures are base64url. */
export interface Signer {
  readonly publicKey: string;
  sign(text: string): string;
  /** Never throws, whatever it is given. */
  verify(publicKey: string, text: string, signature: string): boolean;
}
