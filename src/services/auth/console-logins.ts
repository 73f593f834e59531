import { parseCookie, stringifySetCookie } from 'cookie';
import { incrementCount } from '../../model/base/collections.ts';
import { computeDigest } from '../../model/security/key-fingerprint.ts';
import { CLIENTS_PATH } from '../../net/url-paths.ts';
import type { Principal } from './principal-store.ts';
import { createSecret } from './tokens.ts';
import { findLargest, type TableRegistry } from '../../model/base/table-registry.ts';

const LOGIN_MS = 12 * 3_600_000;
/**
 * The maximum number of console logins per token. At the limit, a new login ends the token's oldest login.
 */
const MAX_LOGINS = 32;
/** How many characters of the peer's fingerprint the cookie name contains. */
const COOKIE_SUFFIX_LENGTH = 8;

/**
 * The login sessions of the console. A login uses two secrets instead of the token. The first is an HttpOnly
 * cookie. The second is a "proof", which the page keeps in the browser storage of its own origin. The cookie
 * alone grants nothing, because browsers send cookies to every port of a host.
 */
export class ConsoleLogins {
  /** The cookie name. It is unique to each peer, because peers on the same host share cookies. */
  readonly #cookieName: string;
  readonly #clock: () => number;
  /** The active logins, keyed by the digest of their proof, oldest first. */
  readonly #logins = new Map<string, { readonly cookie: string; readonly principal: Principal }>();

  constructor(fingerprint: string, clock: () => number) {
    this.#cookieName = `rumeur-${fingerprint.slice(0, COOKIE_SUFFIX_LENGTH)}`;
    this.#clock = clock;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('logins', MAX_LOGINS, () => {
      const counts = new Map<string | undefined, number>();
      for (const { principal } of this.#logins.values()) {
        incrementCount(counts, principal.id);
      }
      return findLargest(counts.values(), (count) => count);
    });
  }

  begin(principal: Principal): { proof: string; cookie: string } {
    for (const [key, login] of this.#logins) {
      if (login.principal.getEndReason?.()) this.#logins.delete(key);
    }
    const tokenLogins = [...this.#logins].filter(([, login]) => login.principal.id === principal.id);
    const countWithNewLogin = tokenLogins.length + 1;
    const excess = Math.max(0, countWithNewLogin - MAX_LOGINS);
    for (const [key] of tokenLogins.slice(0, excess)) this.#logins.delete(key);
    const proof = createSecret();
    const cookie = createSecret();
    const expiresAt = this.#clock() + LOGIN_MS;
    const key = computeDigest(proof);
    const getEndReason: Principal['getEndReason'] = () => {
      if (!this.#logins.has(key) || this.#clock() >= expiresAt) return 'this login has ended';
      return principal.getEndReason?.();
    };
    this.#logins.set(key, { cookie: computeDigest(cookie), principal: { ...principal, getEndReason } });
    return { proof, cookie };
  }

  /** @param cookies the value of the `Cookie` header */
  findPrincipal(proof: unknown, cookies = ''): Principal | undefined {
    if (typeof proof !== 'string') return undefined;
    const login = this.#logins.get(computeDigest(proof));
    const cookie = parseCookie(cookies)[this.#cookieName] ?? '';
    return login?.cookie === computeDigest(cookie) ? login.principal : undefined;
  }

  /** Ends a login and returns its principal. */
  end(proof: string): Principal | undefined {
    const key = computeDigest(proof);
    const login = this.#logins.get(key);
    this.#logins.delete(key);
    return login?.principal;
  }

  /**
   * Builds the `Set-Cookie` value. An empty `cookie` removes the cookie. The `Path` attribute keeps the
   * cookie from being sent to an application that shares the HTTP server.
   */
  header(cookie: string, secure: boolean): string {
    const maxAge = cookie === '' ? 0 : LOGIN_MS / 1000;
    return stringifySetCookie({
      name: this.#cookieName,
      value: cookie,
      path: CLIENTS_PATH,
      httpOnly: true,
      sameSite: 'strict',
      secure,
      maxAge,
    });
  }
}
