import { LruMap } from '../../model/base/lru-map.js';
import { getOrCreate } from '../../model/base/collections.js';
import { type Grant, parseGrant } from '../../model/security/grant.js';
import { computeDigest } from '../../model/security/keys.js';
import type { TokenStatement } from '../../model/security/trust-state.js';
import type { Keyring } from '../../security/keyring.js';
import { toAddressKey } from '../../security/ip-rate-limiter.js';
import type { Identity } from '../../contract/operation.js';
import { FREE_PASS } from './allow-all.js';
import { Account } from './caller-quota.js';
import { idOf } from './tokens.js';
import { allowsUnauthenticated } from '../../config/security-mode.js';

/** All who have shown the same token, or none at one address. */
export interface Holder {
  readonly identity: Identity;
  /** That of its token. Only the local administrator has a name and none. */
  readonly id?: string;
  /** Its own, and those of anybody. */
  readonly grants: readonly Grant[];
  /** None for the local administrator, and for anonymous clients in permissive mode: they have no quota. */
  readonly account?: Account;
  /** Why it counts no longer, if so. */
  readonly lapse?: () => string | undefined;
}

/** What only a later version can read grants nothing here. */
const parsed = (grants: readonly string[]): Grant[] => grants.flatMap((text) => parseGrant(text) ?? []);

const GUEST: Holder = { identity: FREE_PASS.identity, grants: parsed(FREE_PASS.identity.grants) };
const ADMINISTRATOR: Holder = { ...GUEST, identity: { ...GUEST.identity, name: 'local administrator' } };

/** Knows who is who. Only digests are compared: the time that it takes tells nothing of a token. */
export class Holders {
  readonly #keyring: Keyring;
  readonly #adminDigest: string;
  readonly #anonymousGrants: readonly Grant[];
  readonly #byDigest = new Map<string, Holder>();
  readonly #byQuarter = new LruMap<string, Holder>(16_384);

  constructor(keyring: Keyring) {
    this.#keyring = keyring;
    this.#adminDigest = computeDigest(keyring.adminToken);
    this.#anonymousGrants = parsed(keyring.config.security.anonymousGrants);
  }

  ofToken(secret: unknown): Holder | undefined {
    if (typeof secret !== 'string') return undefined;
    // As it is read from a file, with the end of its line.
    const digest = computeDigest(secret.trim());
    if (digest === this.#adminDigest) return ADMINISTRATOR;
    const token = this.#keyring.register.state.tokens.get(digest);
    return token && getOrCreate(this.#byDigest, digest, () => this.#holderOf(token));
  }

  ofAddress(address: string): Holder {
    const { config } = this.#keyring;
    if (allowsUnauthenticated(config)) return GUEST;
    const quarter = toAddressKey(address);
    const holder = this.#byQuarter.get(quarter) ?? {
      identity: { name: null, grants: config.security.anonymousGrants, expiresAt: null },
      grants: this.#anonymousGrants,
      account: new Account(config.limits.anonymous, 'anonymous'),
    };
    this.#byQuarter.set(quarter, holder);
    return holder;
  }

  #holderOf(token: TokenStatement): Holder {
    const { config, register, hooks } = this.#keyring;
    const { subject, name, grants, expiresAt } = token;
    return {
      identity: { name, grants, expiresAt },
      id: idOf(token),
      grants: [...parsed(grants), ...this.#anonymousGrants],
      account: new Account(config.limits.token, 'token'),
      lapse: () => {
        if (!register.state.tokens.has(subject)) return 'this token was revoked';
        return expiresAt !== null && hooks.clock() >= expiresAt ? 'this token has expired' : undefined;
      },
    };
  }
}
