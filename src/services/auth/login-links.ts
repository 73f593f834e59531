import { incrementCount } from '../../model/base/collections.ts';
import { findLargest, type TableRegistry } from '../../model/base/table-registry.ts';
import { computeDigest } from '../../model/security/key-fingerprint.ts';
import type { Principal } from './principal-store.ts';
import { createSecret } from './tokens.ts';

const LOGIN_LINK_TTL_MS = 300_000;
/** The maximum number of unused links per token. At the limit, a new link ends the token's oldest link. */
const MAX_LOGIN_LINKS = 32;

interface LoginLink {
  readonly principal: Principal;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

/**
 * The unused login links of the console. A link logs in as the principal that requested it, so its login has
 * the same grants and quota, and ends with the same token. Only this peer knows a link, and only in memory.
 */
export class LoginLinks {
  readonly #clock: () => number;
  /** By the digest of the secret, oldest first. */
  readonly #links = new Map<string, LoginLink>();

  constructor(clock: () => number) {
    this.#clock = clock;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('login_links', MAX_LOGIN_LINKS, () => {
      const counts = new Map<string | undefined, number>();
      for (const link of this.#links.values()) {
        const { id } = link.principal;
        if (this.#isValid(link)) incrementCount(counts, id);
      }
      return findLargest(counts.values(), (count) => count);
    });
  }

  create(principal: Principal): { secret: string; ttlMs: number } {
    for (const [key, link] of this.#links) {
      if (!this.#isValid(link)) this.#links.delete(key);
    }
    const tokenLinks = [...this.#links].filter(([, link]) => link.principal.id === principal.id);
    const [oldestKey] = tokenLinks[0] ?? [];
    if (oldestKey !== undefined && tokenLinks.length >= MAX_LOGIN_LINKS) this.#links.delete(oldestKey);
    const secret = createSecret();
    this.#links.set(computeDigest(secret), { principal, expiresAt: this.#clock() + LOGIN_LINK_TTL_MS });
    return { secret, ttlMs: LOGIN_LINK_TTL_MS };
  }

  /** Ends a link, and returns its principal if it was valid. This is synchronous, so only one request wins. */
  redeem(secret: string): Principal | undefined {
    const key = computeDigest(secret);
    const link = this.#links.get(key);
    this.#links.delete(key);
    return link && this.#isValid(link) ? link.principal : undefined;
  }

  #isValid({ principal, expiresAt }: LoginLink): boolean {
    return this.#clock() < expiresAt && principal.getEndReason?.() === undefined;
  }
}
