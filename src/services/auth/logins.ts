import { parse, serialize } from 'cookie';
import { computeDigest } from '../../model/security/keys.js';
import { CLIENTS_PATH } from '../../net/paths.js';
import type { Holder } from './principal-store.js';
import { newSecret } from './tokens.js';
import { findLargest, type TableRegistry } from '../../model/base/table-registry.js';

const LOGIN_MS = 12 * 3_600_000;
/** Of one token; for one more its oldest ends. */
const MOST_LOGINS = 32;

/**
 * Who is logged in to the console. A login is two secrets, and neither is the token: a cookie, which no script can read, and a
 * proof, which the page keeps where no other origin can. The cookie alone is worth nothing, as browsers send it to every port of
 * a host, and along with what pages of those ports ask for.
 */
export class Logins {
  /** Each peer of a host needs its own. */
  readonly #cookieName: string;
  readonly #clock: () => number;
  /** By the digest of the proof, the oldest first. */
  readonly #open = new Map<string, { readonly cookie: string; readonly holder: Holder }>();

  constructor(fingerprint: string, clock: () => number) {
    this.#cookieName = `rumeur-${fingerprint.slice(0, 8)}`;
    this.#clock = clock;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('logins', MOST_LOGINS, () => {
      const counts = new Map<string | undefined, number>();
      for (const { holder } of this.#open.values()) counts.set(holder.id, (counts.get(holder.id) ?? 0) + 1);
      return findLargest(counts.values(), (count) => count);
    });
  }

  begin(holder: Holder): { proof: string; cookie: string } {
    for (const [key, login] of this.#open) if (login.holder.lapse?.()) this.#open.delete(key);
    const own = [...this.#open].filter(([, login]) => login.holder.id === holder.id);
    for (const [key] of own.slice(0, 1 - MOST_LOGINS)) this.#open.delete(key);
    const [proof, cookie, endsAt] = [newSecret(), newSecret(), this.#clock() + LOGIN_MS];
    const key = computeDigest(proof);
    const lapse = (): string | undefined =>
      this.#open.has(key) && this.#clock() < endsAt ? holder.lapse?.() : 'this login has ended';
    this.#open.set(key, { cookie: computeDigest(cookie), holder: { ...holder, lapse } });
    return { proof, cookie };
  }

  /** @param cookies as in the header */
  holderOf(proof: unknown, cookies = ''): Holder | undefined {
    const login = typeof proof === 'string' ? this.#open.get(computeDigest(proof)) : undefined;
    return login?.cookie === computeDigest(parse(cookies)[this.#cookieName] ?? '') ? login.holder : undefined;
  }

  /** @returns whose it was */
  end(proof: string): Holder | undefined {
    const key = computeDigest(proof);
    const login = this.#open.get(key);
    this.#open.delete(key);
    return login?.holder;
  }

  /** For `Set-Cookie`; an empty one removes it. The program that shares a server with us never gets it. */
  header(cookie: string, secure: boolean): string {
    const maxAge = cookie === '' ? 0 : LOGIN_MS / 1000;
    return serialize(this.#cookieName, cookie, {
      path: CLIENTS_PATH,
      httpOnly: true,
      sameSite: 'strict',
      secure,
      maxAge,
    });
  }
}
