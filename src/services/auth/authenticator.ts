import type { IncomingMessage } from 'node:http';
import type { RumeurError } from '../../model/base/errors.js';
import { ALL_KEYS, EVERYWHERE } from '../../model/security/grant.js';
import type { Keyring } from '../../security/keyring.js';
import type { SecureListener } from '../../security/secure-listener.js';
import type { AuditLog } from './audit-log.js';
import { Authorizer, unauthenticatedError } from './authorizer.js';
import { type Principal, PrincipalStore } from './principal-store.js';
import { ConsoleLogins } from './console-logins.js';

/** Between two looks at who has expired, milliseconds. A timer for each would miss a clock that is set. */
const EXPIRY_CHECK_MS = 250;
/** An administrator who revokes his own token has so long to hear the answer, milliseconds; he can begin nothing. */
const ADMIN_GRACE_MS = 300;

/**
 * The result of authentication. After a `failure`, `auth` is the anonymous context of the address, which is
 * charged for the attempt.
 */
export interface AuthResult {
  readonly auth: Authorizer;
  readonly failure?: string;
}

interface ClientSession {
  readonly auth: Authorizer;
  readonly end: (why: RumeurError) => void;
}

/** Other schemes are those of a proxy. */
const parseBearerToken = ({ headers }: IncomingMessage): string | undefined =>
  /^bearer\b(.*)/i.exec(headers.authorization ?? '')?.[1]?.trim();

/** Authenticates clients, and disconnects them when their token expires or is revoked. */
export class Authenticator {
  readonly secureListener: SecureListener;
  readonly logins: ConsoleLogins;
  readonly #principals: PrincipalStore;
  readonly #audit: AuditLog;
  readonly #sessions = new Set<ClientSession>();
  readonly #expiryTimer = setInterval(() => this.#endExpiredSessions(), EXPIRY_CHECK_MS).unref();

  constructor(keyring: Keyring, secureListener: SecureListener, audit: AuditLog) {
    this.secureListener = secureListener;
    this.logins = new ConsoleLogins(keyring.register.self, keyring.hooks.clock);
    this.#principals = new PrincipalStore(keyring);
    this.#audit = audit;
    keyring.onChange(() => this.#endExpiredSessions());
  }

  /** @param handshakeAuth as a client of Socket.IO has sent it. @param address where the connection of `request` may be over by now */
  identify(
    request: IncomingMessage,
    handshakeAuth: Readonly<Record<string, unknown>> = {},
    address = this.secureListener.resolveSource(request).address,
  ): AuthResult {
    const [token, proof] = [handshakeAuth['token'] ?? parseBearerToken(request), handshakeAuth['proof']];
    if (token === undefined && proof === undefined) return { auth: this.createAuthorizer(address) };
    const principal =
      token === undefined
        ? this.logins.findPrincipal(proof, request.headers.cookie)
        : this.#principals.findByToken(token);
    const failure = principal ? principal.getEndReason?.() : 'this token is not known here, or was revoked';
    return failure === undefined
      ? { auth: this.createAuthorizer(address, principal) }
      : { auth: this.createAuthorizer(address), failure };
  }

  createAuthorizer(
    address: string,
    principal: Principal = this.#principals.getAnonymous(address),
  ): Authorizer {
    return new Authorizer(principal, address, this.#audit);
  }

  /**
   * Lets a client or a request in. @param end is called when its token or login ends
   * @returns what to call when it has left. @throws `UNAUTHENTICATED`, `RATE_LIMITED`
   */
  admit({ auth, failure }: AuthResult, end: ClientSession['end']): () => void {
    if (failure !== undefined) {
      this.secureListener.rateLimiter.recordFailure(auth.address);
      throw auth.refuse({ act: 'login' }, unauthenticatedError(failure));
    }
    const [release, session] = [auth.acquire('connections'), { auth, end }];
    this.#sessions.add(session);
    return () => {
      this.#sessions.delete(session);
      release();
    };
  }

  #endExpiredSessions(): void {
    for (const session of this.#sessions) {
      const { auth, end } = session;
      const endReason = auth.principal.getEndReason?.();
      if (endReason === undefined) continue;
      this.#sessions.delete(session);
      const why = unauthenticatedError(endReason);
      if (auth.isAllowed('admin', EVERYWHERE, ALL_KEYS)) setTimeout(end, ADMIN_GRACE_MS, why).unref();
      else end(why);
    }
  }

  close(): void {
    clearInterval(this.#expiryTimer);
  }
}
