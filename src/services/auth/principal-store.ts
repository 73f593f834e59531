import QuickLRU from 'quick-lru';
import type { RumeurError } from '../../model/base/errors.ts';
import { findLargest, type TableRegistry } from '../../model/base/table-registry.ts';
import { type Grant, parseGrant } from '../../model/security/grant.ts';
import { computeDigest } from '../../model/security/key-fingerprint.ts';
import type { TokenStatement } from '../../model/security/trust-state.ts';
import type { Keyring } from '../../security/keyring.ts';
import { toAddressKey } from '../../security/ip-rate-limiter.ts';
import type { Identity } from '../../contract/schemas/lock-and-admin-replies.ts';
import { ALLOW_ALL } from './allow-all.ts';
import { CallerQuota } from './caller-quota.ts';
import type { VerifiedJwt } from './jwt-verifier.ts';
import { getTokenId } from './tokens.ts';
import { allowsUnauthenticated } from '../../config/security-mode.ts';

/** The JWT of one connection or HTTP request. */
export interface JwtLogin {
  token: VerifiedJwt;
  /** Set by a `TokenRefresher`, which then replaces `token` and enforces its expiry. */
  hasRefresher: boolean;
}

/**
 * The unit of access control and quotas: all clients with the same token, all JWTs of one subject, or all
 * anonymous clients at one address.
 */
export interface Principal {
  readonly identity: Identity;
  /** The token id. The local administrator is the only named principal without an id. */
  readonly id?: string;
  /** The token's grants, plus the grants that anonymous clients have. */
  readonly grants: readonly Grant[];
  /** Absent for the local administrator, and for anonymous clients in permissive mode. */
  readonly quota?: CallerQuota;
  /** Present if the client has a JWT. `id` and `quota` are then those of its subject. */
  readonly jwt?: JwtLogin;
  /** Returns why the token or login is no longer valid, or `undefined` if it is still valid. */
  readonly getEndReason?: () => string | RumeurError | undefined;
}

/** Ignores grants that this version of Rumeur cannot parse. */
const parseGrants = (grants: readonly string[]): Grant[] => grants.flatMap((text) => parseGrant(text) ?? []);

const GUEST: Principal = { identity: ALLOW_ALL.identity, grants: parseGrants(ALLOW_ALL.identity.grants) };
const ADMINISTRATOR: Principal = { ...GUEST, identity: { ...GUEST.identity, name: 'local administrator' } };

/**
 * Resolves tokens and addresses to principals. Tokens are compared by digest, so the time that a comparison
 * takes reveals nothing about a token.
 */
export class PrincipalStore {
  readonly #keyring: Keyring;
  readonly #adminDigest: string;
  readonly #anonymousGrants: readonly Grant[];
  /** An entry ends when the trust store discards its token. */
  readonly #byToken = new WeakMap<TokenStatement, Principal>();
  readonly #byAddress = new QuickLRU<string, Principal>({ maxSize: 16_384 });

  constructor(keyring: Keyring) {
    this.#keyring = keyring;
    this.#adminDigest = computeDigest(keyring.adminToken);
    this.#anonymousGrants = parseGrants(keyring.config.security.anonymousGrants);
  }

  /** An application with a single token reaches the quota of that token before any limit of the peer. */
  registerTables(tables: TableRegistry): void {
    const { connections, watches } = this.#keyring.config.limits.token;
    tables.register('token_connections', connections, () => this.#findMostHeld('connections'));
    tables.register('token_watches', watches, () => this.#findMostHeld('watches'));
  }

  #findMostHeld(resource: 'connections' | 'watches'): number {
    const { tokens } = this.#keyring.trustStore.state;
    return findLargest(tokens.values(), (token) => this.#byToken.get(token)?.quota?.getHeld(resource) ?? 0);
  }

  findByToken(secret: unknown): Principal | undefined {
    if (typeof secret !== 'string') return undefined;
    // A token that was read from a file may end with a newline.
    const digest = computeDigest(secret.trim());
    if (digest === this.#adminDigest) return ADMINISTRATOR;
    const token = this.#keyring.trustStore.state.tokens.get(digest);
    if (!token) return undefined;
    const principal = this.#byToken.get(token) ?? this.#createPrincipal(token);
    this.#byToken.set(token, principal);
    return principal;
  }

  getAnonymous(address: string): Principal {
    const { config } = this.#keyring;
    if (allowsUnauthenticated(config)) return GUEST;
    const addressKey = toAddressKey(address);
    return this.#byAddress.getOrInsertComputed(addressKey, () => ({
      identity: { name: null, grants: config.security.anonymousGrants, expiresAt: null },
      grants: this.#anonymousGrants,
      quota: new CallerQuota(config.limits.anonymous, 'anonymous'),
    }));
  }

  #createPrincipal(token: TokenStatement): Principal {
    const { config, trustStore, hooks } = this.#keyring;
    const { subject, name, grants, expiresAt } = token;
    return {
      identity: { name, grants, expiresAt },
      id: getTokenId(token),
      grants: [...parseGrants(grants), ...this.#anonymousGrants],
      quota: new CallerQuota(config.limits.token, 'token'),
      getEndReason: () => {
        if (!trustStore.state.tokens.has(subject)) return 'this token was revoked';
        const hasExpired = expiresAt !== null && hooks.clock() >= expiresAt;
        return hasExpired ? 'this token has expired' : undefined;
      },
    };
  }
}
