import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import type { BucketName } from '../base/ids.js';

/** Holds the records of the register, each under its digest. No config may name it, and no client reaches it. */
export const TRUST_BUCKET = 'rumeur-trust' as BucketName;

/** SHA-256 in base64url. */
export const DIGEST = /^[\w-]{43}$/;
export const computeDigest = (data: string | Uint8Array): string => hash('sha256', data, 'base64url');

/** Names a member: the digest of its public key, as pins have it (RFC 7469, 2.4). @param publicKey SubjectPublicKeyInfo in base64url */
export const computeFingerprint = (publicKey: string): string =>
  computeDigest(Buffer.from(publicKey, 'base64url'));
