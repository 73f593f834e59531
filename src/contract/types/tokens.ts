import type { NewToken, TokenInfo } from '../schemas/admin.js';

/** How a token is to be. */
export interface TokenOptions {
  /** What it may do, 1 to 64 of such as `read,write carts:*`: see docs/guides/security.md. */
  readonly grants: readonly string[];
  /** How long it holds, in milliseconds. Default: until it is revoked. */
  readonly ttlMs?: number | undefined;
}

/** The tokens of a secure cluster. */
export interface TokenService {
  create(name: string, options: Partial<TokenOptions>): Promise<NewToken>;
  list(): TokenInfo[];
  revoke(nameOrId: string): Promise<{ count: number }>;
}
