import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto';
import QuickLRU from 'quick-lru';
import { computeFingerprint, type Signer } from '../model/security/key-fingerprint.ts';

/**
 * Matches only the canonical encoding of a P-256 public key. Otherwise a peer that was evicted from the
 * cluster could re-encode its key to get a new fingerprint.
 */
const PUBLIC_KEY = /^MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE[\w-]{86}$/;
/** 64 bytes in base64url. */
const SIGNATURE = /^[\w-]{86}$/;
const dsaEncoding = 'ieee-p1363';

/**
 * An ECDSA P-256 key pair. The same key pair is used for the TLS certificate. That rules out Ed25519, because
 * browsers do not support Ed25519 certificates.
 */
export class KeyPair implements Signer {
  readonly publicKey: string;
  readonly #privateKey: KeyObject;
  /** Caches parsed public keys, because parsing a key costs more than verifying a signature. */
  readonly #publicKeyCache = new QuickLRU<string, KeyObject>({ maxSize: 512 });

  /** @param pem a PKCS #8 private key @throws if it is not a P-256 key */
  constructor(pem = generateKey()) {
    this.#privateKey = createPrivateKey(pem);
    this.publicKey = encodePublicKey(createPublicKey(this.#privateKey));
    if (!PUBLIC_KEY.test(this.publicKey)) throw new Error('the key must use the curve P-256');
  }

  sign(text: string): string {
    return sign('sha256', Buffer.from(text), { key: this.#privateKey, dsaEncoding }).toString('base64url');
  }

  verify(publicKey: string, text: string, signature: string): boolean {
    if (!PUBLIC_KEY.test(publicKey) || !SIGNATURE.test(signature)) return false;
    const key = this.#publicKeyCache.get(publicKey) ?? decodePublicKey(publicKey);
    if (!key) return false;
    this.#publicKeyCache.set(publicKey, key);
    return verify('sha256', Buffer.from(text), { key, dsaEncoding }, Buffer.from(signature, 'base64url'));
  }
}

/** Encodes a public key in the form from which fingerprints are computed. */
const encodePublicKey = (key: KeyObject): string =>
  key.export({ type: 'spki', format: 'der' }).toString('base64url');

function decodePublicKey(text: string): KeyObject | undefined {
  try {
    return createPublicKey({ key: Buffer.from(text, 'base64url'), type: 'spki', format: 'der' });
  } catch {
    // The public key is not a point on the elliptic curve.
    return undefined;
  }
}

/**
 * Generates a PKCS #8 key in PEM. Keys whose fingerprint starts with a dash are discarded, because the CLI
 * would read such a fingerprint as an option.
 */
export function generateKey(): string {
  for (;;) {
    const { publicKey, privateKey } = generateKeyPairSync('ec', {
      namedCurve: 'P-256',
      publicKeyEncoding: { type: 'spki', format: 'der' },
      privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    });
    const fingerprint = computeFingerprint(publicKey.toString('base64url'));
    if (!fingerprint.startsWith('-')) return privateKey;
  }
}
