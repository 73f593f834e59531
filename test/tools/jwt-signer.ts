import { generateKeyPairSync, randomUUID, sign } from 'node:crypto';

/** The fields of `security.jwt` that match the tokens of `JwtSigner`. */
export const JWT_CLAIMS = { issuer: 'shop', audience: 'rumeur' } as const;

export interface SignOptions {
  readonly ttlMs?: number;
  /** These override the defaults. A field that is `undefined` is omitted. */
  readonly claims?: object;
  readonly header?: object;
}

const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');

/** Signs JWTs as an application does. It uses no JWT library, so it can also sign invalid ones. */
export class JwtSigner {
  readonly #pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  readonly pem = this.#pair.publicKey.export({ type: 'spki', format: 'pem' });
  readonly jwk = { ...this.#pair.publicKey.export({ format: 'jwk' }), kid: randomUUID() };

  sign(subject: string, { ttlMs = 600_000, claims, header }: SignOptions = {}): string {
    const exp = (Date.now() + ttlMs) / 1000;
    const encodedHeader = encode({ alg: 'ES256', kid: this.jwk.kid, ...header });
    const payload = encode({
      sub: subject,
      iss: JWT_CLAIMS.issuer,
      aud: JWT_CLAIMS.audience,
      exp,
      ...claims,
    });
    const signed = `${encodedHeader}.${payload}`;
    const key = { key: this.#pair.privateKey, dsaEncoding: 'ieee-p1363' } as const;
    return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`;
  }
}
