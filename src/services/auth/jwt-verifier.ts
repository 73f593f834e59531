import { decodeProtectedHeader } from 'jose/decode/protected_header';
import { JWSSignatureVerificationFailed, JWTClaimValidationFailed, JWTExpired } from 'jose/errors';
import { jwtVerify } from 'jose/jwt/verify';
import QuickLRU from 'quick-lru';
import type { JwtConfig } from '../../config/config.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { isValidSubject } from '../../model/security/grant-template.ts';
import { computeDigest } from '../../model/security/key-fingerprint.ts';
import { toAddressKey } from '../../security/ip-rate-limiter.ts';
import { createJwtError, type JwtRefusal } from '../../model/security/jwt-error.ts';
import type { JwtKeys } from '../../security/jwt/jwt-keys.ts';
import { ALGORITHMS, MAX_CANDIDATE_KEYS, type PublicKey } from '../../security/jwt/public-keys.ts';

/** Signature checks queue in the thread pool that disk I/O also needs. */
const MAX_SIGNATURE_CHECKS = 1024;
/** An HTTP client sends the same token with each request. */
const MAX_CACHED_JWTS = 4096;
/** Many signers set `nbf` to their current time, and their clock may be ahead. `exp` has no tolerance. */
const NOT_BEFORE_TOLERANCE_SECONDS = 60;

const REFUSALS_BY_CLAIM: Readonly<Record<string, JwtRefusal>> = {
  iss: 'issuer',
  aud: 'audience',
  exp: 'no-expiry',
  nbf: 'not-yet-valid',
};

export interface VerifiedJwt {
  readonly subject: string;
  /** In milliseconds since 1970. */
  readonly expiresAt: number;
  readonly keyDigest: string;
}

/** Checks the signature and the claims of JWTs (RFC 7519 and RFC 8725). */
export class JwtVerifier {
  readonly #config: JwtConfig;
  readonly #keys: JwtKeys;
  readonly #clock: () => number;
  readonly #checks = new FairShare(MAX_SIGNATURE_CHECKS);
  /** By the digest of the token. The map keeps up to twice its `maxSize`. */
  readonly #cache = new QuickLRU<string, VerifiedJwt>({ maxSize: MAX_CACHED_JWTS / 2 });

  constructor(config: JwtConfig, keys: JwtKeys, clock: () => number) {
    this.#config = config;
    this.#keys = keys;
    this.#clock = clock;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('jwt_checks', MAX_SIGNATURE_CHECKS, () => this.#checks.total);
    tables.register('jwt_cache', MAX_CACHED_JWTS, () => [...this.#cache.keys()].length);
  }

  /** Returns the result of a recent `verify`, if the token is still valid. */
  findCached(token: string): VerifiedJwt | undefined {
    const jwt = this.#cache.get(computeDigest(token));
    return jwt && this.findRefusal(jwt) === undefined ? jwt : undefined;
  }

  /** Returns why a token is no longer valid. */
  findRefusal({ expiresAt, keyDigest }: VerifiedJwt): JwtRefusal | undefined {
    if (this.#clock() >= expiresAt) return 'expired';
    // The thief of a key can choose any expiry, so removing the key must end its tokens.
    return this.#keys.has(keyDigest) ? undefined : 'unknown-key';
  }

  /**
   * @param address the client's address, whose share of the signature checks the call uses
   * @throws `UNAUTHENTICATED` with `details.reason`; `OVERLOADED`
   */
  async verify(token: string, address: string): Promise<VerifiedJwt> {
    if (token.length > this.#config.tokenBytes) throw createJwtError('too-large');
    const keys = await this.#selectKeys(token);
    const caller = toAddressKey(address);
    if (!this.#checks.hasRoom(caller, 1)) {
      throw new RumeurError('OVERLOADED', 'this peer is verifying too many tokens from this address', {
        hint: 'try again in a second',
      });
    }
    this.#checks.charge(caller, 1);
    const jwt = await this.#verifyWithAny(token, keys).finally(() => this.#checks.charge(caller, -1));
    const refusal = this.findRefusal(jwt);
    if (refusal) throw createJwtError(refusal);
    this.#cache.set(computeDigest(token), jwt);
    return jwt;
  }

  async #selectKeys(token: string): Promise<PublicKey[]> {
    const { alg = '', kid } = readHeader(token);
    if (!ALGORITHMS.includes(alg)) throw createJwtError('algorithm');
    const named = await this.#keys.find(kid);
    if (named.length === 0) throw createJwtError('unknown-key');
    const usable = named.filter(({ algorithms }) => algorithms.includes(alg));
    if (usable.length === 0) throw createJwtError('algorithm');
    return usable.slice(0, MAX_CANDIDATE_KEYS);
  }

  async #verifyWithAny(token: string, keys: readonly PublicKey[]): Promise<VerifiedJwt> {
    for (const key of keys) {
      const claims = await this.#readClaims(token, key);
      if (!claims) continue;
      const { sub: subject, exp = Infinity } = claims;
      const expiresAt = Math.floor(exp * 1000);
      if (!Number.isSafeInteger(expiresAt)) throw createJwtError('no-expiry');
      if (!isValidSubject(subject)) throw createJwtError('subject');
      return { subject, expiresAt, keyDigest: key.digest };
    }
    throw createJwtError('signature');
  }

  /** Returns `undefined` if this key did not sign the token. */
  async #readClaims(token: string, key: PublicKey): Promise<{ sub?: unknown; exp?: number } | undefined> {
    try {
      const { payload } = await jwtVerify(token, key.jwk, {
        algorithms: [...key.algorithms],
        issuer: this.#config.issuer,
        audience: this.#config.audience,
        currentDate: new Date(this.#clock()),
        clockTolerance: NOT_BEFORE_TOLERANCE_SECONDS,
      });
      return payload;
    } catch (thrown) {
      if (thrown instanceof JWSSignatureVerificationFailed) return undefined;
      if (thrown instanceof JWTExpired) throw createJwtError('expired');
      const claim = thrown instanceof JWTClaimValidationFailed ? thrown.claim : '';
      throw createJwtError(REFUSALS_BY_CLAIM[claim] ?? 'malformed');
    }
  }
}

function readHeader(token: string): { alg?: string; kid?: string } {
  try {
    return decodeProtectedHeader(token);
  } catch {
    throw createJwtError('malformed');
  }
}
