import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto';
import { LruMap } from '../model/base/lru-map.js';
import { computeFingerprint, type Signer } from '../model/security/keys.js';

/** The one way to write a key of P-256: in another an evicted key would have another fingerprint. */
const PUBLIC_KEY = /^MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE[\w-]{86}$/;
const SIGNATURE = /^[\w-]{86}$/;
const dsaEncoding = 'ieee-p1363';

/** ECDSA over P-256, not Ed25519: the same key is in the certificate, and browsers do not take the other. */
export class KeyPair implements Signer {
  readonly publicKey: string;
  readonly #privateKey: KeyObject;
  /** To read a key costs more than to verify with it. */
  readonly #publicKeyCache = new LruMap<string, KeyObject>(512);

  /** @param pem PKCS #8. @throws where that is no key of P-256 */
  constructor(pem: string = generateKey()) {
    this.#privateKey = createPrivateKey(pem);
    this.publicKey = encodePublicKey(createPublicKey(this.#privateKey));
    if (!PUBLIC_KEY.test(this.publicKey)) throw new Error('not a key of the curve P-256');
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

/** A public key as fingerprints are made of it. */
export const encodePublicKey = (key: KeyObject): string =>
  key.export({ type: 'spki', format: 'der' }).toString('base64url');

function decodePublicKey(text: string): KeyObject | undefined {
  try {
    return createPublicKey({ key: Buffer.from(text, 'base64url'), type: 'spki', format: 'der' });
  } catch {
    // The point is not on the curve.
    return undefined;
  }
}

/** PKCS #8 in PEM. No fingerprint begins with a dash: on a command line it would be taken for an option. */
export function generateKey(): string {
  for (;;) {
    const { publicKey, privateKey } = generateKeyPairSync('ec', {
      namedCurve: 'P-256',
      publicKeyEncoding: { type: 'spki', format: 'der' },
      privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    });
    if (!computeFingerprint(publicKey.toString('base64url')).startsWith('-')) return privateKey;
  }
}
