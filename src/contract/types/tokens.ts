/** How a token is to be. */
export interface TokenOptions {
  /** What it may do, 1 to 64 of such as `read,write carts:*`: see docs/ACCESS.md. */
  readonly grants: readonly string[];
  /** How long it holds, in milliseconds. Default: until it is revoked. */
  readonly ttlMs?: number | undefined;
}

/** What all peers know of a token. Times are milliseconds since 1970. */
export interface TokenInfo {
  /** Tells it from others of its name; no secret. */
  id: string;
  name: string;
  grants: readonly string[];
  createdAt: number;
  expiresAt: number | null;
}

/** A token that has just been made. */
export interface NewToken extends TokenInfo {
  /** The secret: no peer keeps it, so it is told this once. */
  token: string;
}

/** The tokens of a secure cluster. */
export interface TokenService {
  create(name: string, options: Partial<TokenOptions>): Promise<NewToken>;
  list(): TokenInfo[];
  revoke(nameOrId: string): Promise<{ count: number }>;
}
