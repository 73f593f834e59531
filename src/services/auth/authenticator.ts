import type { IncomingMessage } from 'node:http';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { ALL_KEYS, EVERYWHERE } from '../../model/security/grant.ts';
import type { Keyring } from '../../security/keyring.ts';
import type { SecureListener } from '../../security/secure-listener.ts';
import type { AuditLog } from './audit-log.ts';
import { Authorizer, toEndError, unauthenticatedError } from './authorizer.ts';
import { PrincipalStore } from './principal-store.ts';
import { MAX_PAUSE_MS } from './caller-quota.ts';
import type { JwtPrincipals } from './jwt-principals.ts';
import { ConsoleLogins } from './console-logins.ts';
import { LoginLinks } from './login-links.ts';
import { ThrottledCallers } from './throttled-callers.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';

/**
 * Milliseconds between checks for expired clients. Expiry is polled because a timer per client would fire
 * at the wrong time if the wall clock changed.
 */
const EXPIRY_CHECK_MS = 250;
/**
 * How long an administrator stays connected after revoking their own token, in milliseconds. The delay lets
 * the response reach the client. New requests are rejected during this time.
 */
const ADMIN_GRACE_MS = 300;

/**
 * The result of authentication. If `failure` is set, `auth` is the anonymous context of the client's address.
 * The failed attempt is charged to the quota of that address.
 */
export interface AuthResult {
  readonly auth: Authorizer;
  readonly failure?: RumeurError;
}

interface AdmittedClient {
  readonly auth: Authorizer;
  readonly end: (error: RumeurError) => void;
}

/**
 * Returns the bearer token of a request. Other authorization schemes are ignored, because they are meant for
 * a proxy.
 */
function parseBearerToken({ headers }: IncomingMessage): string | undefined {
  const match = /^bearer\b(.*)/i.exec(headers.authorization ?? '');
  return match?.[1]?.trim();
}

/** No other kind of token contains a dot. */
const isJwt = (token: unknown): token is string => typeof token === 'string' && token.includes('.');

const JWT_NOT_CONFIGURED = new RumeurError('UNAUTHENTICATED', 'the token is unknown to this peer', {
  hint: 'if it is a JWT, set security.jwt in the config of every peer',
});

const TOO_MANY_FAILURES = new RumeurError(
  'RATE_LIMITED',
  'too many requests from this address were refused',
  {
    hint: 'try again in ten seconds',
  },
);

/** Authenticates clients, and disconnects them when their token expires or is revoked. */
export class Authenticator {
  readonly secureListener: SecureListener;
  readonly logins: ConsoleLogins;
  readonly loginLinks: LoginLinks;
  readonly throttled = new ThrottledCallers();
  /** Tokens replicate, so a peer that has not caught up cannot call one invalid. */
  catchUp: CatchUpState | undefined;
  readonly #principals: PrincipalStore;
  readonly #jwtPrincipals: JwtPrincipals | undefined;
  readonly #audit: AuditLog;
  readonly #clients = new Set<AdmittedClient>();
  readonly #expiryTimer = setInterval(() => this.#endExpiredClients(), EXPIRY_CHECK_MS).unref();

  constructor(
    keyring: Keyring,
    secureListener: SecureListener,
    audit: AuditLog,
    jwtPrincipals?: JwtPrincipals,
  ) {
    this.secureListener = secureListener;
    this.logins = new ConsoleLogins(keyring.trustStore.self, keyring.hooks.clock);
    this.loginLinks = new LoginLinks(keyring.hooks.clock);
    this.#principals = new PrincipalStore(keyring);
    this.#jwtPrincipals = jwtPrincipals;
    this.#audit = audit;
    keyring.onChange(() => this.#endExpiredClients());
  }

  registerTables(tables: TableRegistry): void {
    this.logins.registerTables(tables);
    this.loginLinks.registerTables(tables);
    this.#principals.registerTables(tables);
  }

  /**
   * Resolves the credentials of a request to an auth context. It returns a promise only for a JWT that the
   * peer has not verified recently, and that promise never rejects.
   * @param handshakeAuth the `auth` object that a Socket.IO client sent
   * @param address the client's address. Pass it if the connection of `request` may already be closed.
   */
  authenticate(
    request: IncomingMessage,
    handshakeAuth: Readonly<Record<string, unknown>> = {},
    address = this.secureListener.resolveSource(request).address,
  ): MaybePromise<AuthResult> {
    const principals = this.#jwtPrincipals;
    if (principals) {
      const token = handshakeAuth['token'] ?? parseBearerToken(request);
      if (isJwt(token)) return this.#authenticateJwt(principals, token.trim(), address);
    }
    return this.identify(request, handshakeAuth, address);
  }

  #authenticateJwt(principals: JwtPrincipals, token: string, address: string): MaybePromise<AuthResult> {
    const cached = principals.verifier.findCached(token);
    if (cached) return { auth: this.createAuthorizer(address, principals.create(cached)) };
    const anonymous = this.createAuthorizer(address);
    // A signature check costs the peer far more than a forged token costs its sender.
    const pauseMs = anonymous.principal.quota?.pauseMs ?? 0;
    if (pauseMs > MAX_PAUSE_MS) return { auth: anonymous, failure: TOO_MANY_FAILURES };
    return principals.verifier.verify(token, address).then(
      (jwt) => ({ auth: this.createAuthorizer(address, principals.create(jwt)) }),
      (thrown: unknown) => ({ auth: anonymous, failure: toRumeurError(thrown) }),
    );
  }

  /** Like `authenticate`, but treats a JWT as an unknown token. */
  identify(
    request: IncomingMessage,
    handshakeAuth: Readonly<Record<string, unknown>> = {},
    address = this.secureListener.resolveSource(request).address,
  ): AuthResult {
    const token = handshakeAuth['token'] ?? parseBearerToken(request);
    const proof = handshakeAuth['proof'];
    if (token === undefined && proof === undefined) return { auth: this.createAuthorizer(address) };
    const principal =
      token === undefined
        ? this.logins.findPrincipal(proof, request.headers.cookie)
        : this.#principals.findByToken(token);
    if (!principal) {
      const auth = this.createAuthorizer(address);
      if (isJwt(token)) return { auth, failure: JWT_NOT_CONFIGURED };
      const startingError = token === undefined ? undefined : this.catchUp?.findError('the token is unknown');
      return {
        auth,
        failure: startingError ?? unauthenticatedError('the token is unknown to this peer, or was revoked'),
      };
    }
    const endReason = principal.getEndReason?.();
    if (endReason === undefined) return { auth: this.createAuthorizer(address, principal) };
    return { auth: this.createAuthorizer(address), failure: toEndError(endReason) };
  }

  createAuthorizer(address: string, principal = this.#principals.getAnonymous(address)): Authorizer {
    return new Authorizer(principal, address, this.#audit, this.throttled, this.loginLinks);
  }

  /**
   * Admits a client or a request.
   * @param end called when the client's token or login is no longer valid
   * @returns a function to call when the client disconnects or the request ends
   * @throws `UNAUTHENTICATED`, `RATE_LIMITED`, `OVERLOADED`, `CATCHING_UP`
   */
  admit({ auth, failure }: AuthResult, end: AdmittedClient['end']): () => void {
    if (failure !== undefined) {
      // The peer has not checked the token, so the attempt does not count as failed.
      if (failure.code === 'OVERLOADED' || failure.code === 'CATCHING_UP') throw failure;
      this.secureListener.rateLimiter.recordFailure(auth.address);
      throw auth.reject({ act: 'login' }, failure);
    }
    const release = auth.acquire('connections');
    const client = { auth, end };
    this.#clients.add(client);
    return () => {
      this.#clients.delete(client);
      release();
    };
  }

  #endExpiredClients(): void {
    for (const client of this.#clients) {
      const { auth, end } = client;
      const endReason = auth.principal.getEndReason?.();
      if (endReason === undefined) continue;
      this.#clients.delete(client);
      const error = toEndError(endReason);
      if (auth.isAllowed('admin', EVERYWHERE, ALL_KEYS)) setTimeout(end, ADMIN_GRACE_MS, error).unref();
      else end(error);
    }
  }

  close(): void {
    clearInterval(this.#expiryTimer);
  }
}
