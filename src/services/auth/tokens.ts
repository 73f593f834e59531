import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { parseGrant } from '../../model/security/grant.ts';
import { computeDigest } from '../../model/security/key-fingerprint.ts';
import type { TokenStatement } from '../../model/security/trust-state.ts';
import type { Keyring } from '../../security/keyring.ts';
import { quote } from '../../plumbing/did-you-mean.ts';
import type { NewToken, TokenInfo } from '../../contract/schemas/lock-and-admin-replies.ts';
import type { TokenOptions } from '../../contract/types/tokens.ts';

/** The prefix of every token. It helps people and secret scanners to recognize a token. */
const PREFIX = 'rumeur_';
const SECRET_BYTES = 32;
const TOKEN_ID_BYTES = 8;
/**
 * Matches a valid token name. The maximum length of a name is less than the length of a token secret, so a
 * secret that is pasted as a name is rejected.
 */
const NAME = /^[\p{L}\p{N}][\p{L}\p{N}_.@-]{0,39}$/u;
const GRANT_EXAMPLES =
  'such as "read,write carts:*", "read carts:user7/*", "read default:motd", "write @topics:orders.*", "read @cluster:*" or "admin *:*"';

/**
 * Creates a secret of 256 random bits. Such a secret cannot be brute-forced, so storing it does not require a
 * slow password hash.
 */
export const createSecret = (): string => randomBytes(SECRET_BYTES).toString('base64url');

/** The id is hexadecimal, so it never starts with a dash on a command line. */
export const getTokenId = ({ subject }: TokenStatement): string =>
  Buffer.from(subject, 'base64url').toString('hex', 0, TOKEN_ID_BYTES);

/**
 * Creates, lists and revokes tokens. Only the digest of a token is stored, as a signed statement in the trust
 * store.
 */
export class Tokens {
  readonly #keyring: Keyring;

  constructor(keyring: Keyring) {
    this.#keyring = keyring;
  }

  async create(name: string, { grants = [], ttlMs }: Partial<TokenOptions>): Promise<NewToken> {
    if (!NAME.test(name)) {
      throw invalidArgument('invalid token name', 'use 1 to 40 letters, digits and _ . @ -');
    }
    if (grants.length === 0) {
      throw invalidArgument('a token needs at least one grant', `give one or more, ${GRANT_EXAMPLES}`);
    }
    for (const grant of grants) {
      if (!parseGrant(grant)) {
        throw invalidArgument(`${quote(grant)} is not a valid grant`, `use a grant ${GRANT_EXAMPLES}`);
      }
    }
    const token = PREFIX + createSecret();
    const createdAt = Math.floor(this.#keyring.hooks.clock());
    const expiresAt = ttlMs === undefined ? null : createdAt + ttlMs;
    const { state, self } = this.#keyring.trustStore;
    const statement: TokenStatement = {
      kind: 'token',
      subject: computeDigest(token),
      name,
      grants: [...grants],
      createdAt,
      expiresAt,
      serial: state.tokenTable.getNextSerial(self, createdAt),
    };
    await this.#keyring.declare(statement);
    return { token, ...toTokenInfo(statement) };
  }

  list(): TokenInfo[] {
    return this.#activeTokens.map(toTokenInfo).sort((a, b) => a.createdAt - b.createdAt);
  }

  async revoke(nameOrId: string): Promise<{ count: number }> {
    const matches = this.#activeTokens.filter(
      (token) => token.name === nameOrId || getTokenId(token) === nameOrId,
    );
    // The error omits the argument, because it may be the token's secret.
    if (matches.length === 0) {
      throw new RumeurError('NOT_FOUND', 'no token has this name or id', {
        hint: 'look it up in the list of tokens',
      });
    }
    const { tokenTable } = this.#keyring.trustStore.state;
    const now = Math.floor(this.#keyring.hooks.clock());
    const revocations = matches.map(({ subject }) => tokenTable.buildRevocation(subject, now));
    await Promise.all(revocations.map((revocation) => this.#keyring.declare(revocation)));
    return { count: matches.length };
  }

  get #activeTokens(): TokenStatement[] {
    return [...this.#keyring.trustStore.state.tokens.values()];
  }
}

function toTokenInfo(token: TokenStatement): TokenInfo {
  const { name, grants, createdAt, expiresAt } = token;
  return { id: getTokenId(token), name, grants: [...grants], createdAt, expiresAt };
}
