import type { IncomingMessage, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { RumeurError, toRumeurError } from '../../../model/base/errors.ts';
import { HTTP_STATUS } from '../../../model/base/http-status.ts';
import { sendJson } from '../response.ts';
import { normalizeMethod } from '../route-matching.ts';
import type { Services } from '../../../services/dispatcher.ts';
import { MAX_PAUSE_MS } from '../../../services/auth/caller-quota.ts';
import { type Authorizer, toAuditEvent, unauthenticatedError } from '../../../services/auth/authorizer.ts';
import { SPEC_ROUTES, ROUTE_PERMISSIONS } from './route-permissions.ts';
import { runAfter, getBodyBytes, charge, throttle } from './bandwidth-throttle.ts';
import type { Authenticator, AuthResult } from '../../../services/auth/authenticator.ts';

/** The number of `close` listeners that this plugin may add to a response. */
const PLUGIN_LISTENERS = 4;

interface RequestState {
  readonly auth: Authorizer;
  /**
   * The reason for rejecting the request. It is saved for Fastify to send, so that the response gets the CORS
   * headers.
   */
  rejection?: RumeurError;
}

/** Authenticates, authorizes and rate-limits the HTTP requests of a secure peer. */
export class HttpAuthPlugin {
  readonly #authenticator: Authenticator;
  readonly #states = new WeakMap<IncomingMessage, RequestState>();

  constructor(authenticator: Authenticator) {
    this.#authenticator = authenticator;
  }

  /**
   * Called for each request before any other handler.
   * @param next called after any throttling delay. If `isAdmitted` is false, the app must reject the request.
   */
  receive(request: IncomingMessage, response: ServerResponse, next: (isAdmitted: boolean) => void): void {
    const authResult = this.#authenticator.authenticate(request);
    if (!(authResult instanceof Promise)) {
      this.#admit(authResult, request, response, next);
      return;
    }
    const { socket } = request;
    authResult
      .then((verified) => {
        // If the response has already closed, its quota would never be released.
        if (!socket.destroyed) this.#admit(verified, request, response, next);
      })
      .catch((thrown: unknown) => socket.destroy(toRumeurError(thrown)));
  }

  #admit(
    authResult: AuthResult,
    request: IncomingMessage,
    response: ServerResponse,
    next: (isAdmitted: boolean) => void,
  ): void {
    const { auth } = authResult;
    const { quota } = auth.principal;
    const state: RequestState = { auth };
    this.#states.set(request, state);
    this.#authenticator.secureListener.setUser(request.socket, auth);
    // Raise the listener limit for this plugin's listeners. A streamed response already has many, and Node
    // would warn about a leak.
    response.setMaxListeners(response.getMaxListeners() + PLUGIN_LISTENERS);
    charge(quota, request, response);
    // Reject a caller that is far over its quota. Do not count this rejection against the quota, so that the
    // quota recovers soon after the caller stops flooding the peer.
    if (quota && quota.pauseMs > MAX_PAUSE_MS) {
      state.rejection = OVER_QUOTA;
      runAfter(MAX_PAUSE_MS, request.socket, () => next(false));
      return;
    }
    try {
      const release = this.#authenticator.admit(authResult, () => response.destroy());
      response.once('close', release);
      auth.countRequest();
    } catch (thrown) {
      state.rejection = toRumeurError(thrown);
    }
    const isAdmitted = state.rejection === undefined;
    runAfter(quota?.pauseMs ?? 0, request.socket, () => next(isAdmitted));
  }

  getAuthContext({ raw }: Pick<FastifyRequest, 'raw'>): Authorizer {
    const state = this.#states.get(raw);
    if (state) return state.auth;
    throw new RumeurError('INTERNAL', 'the request bypassed authentication');
  }

  /** Installs the authorization hooks for all routes that are added afterwards. */
  guard(app: FastifyInstance, services: Services): void {
    app.addHook('onRoute', ({ method, url }) => {
      const route = `${normalizeMethod(String(method))} ${url}`;
      if (!ROUTE_PERMISSIONS[route]) {
        throw new RumeurError('INTERNAL', `no permission rule is defined for ${route}`);
      }
    });
    app.addHook('onRequest', (request, reply, done) => {
      this.#check(request, reply, services);
      done();
    });
    app.addHook('onSend', (request, _reply, payload, done) => {
      const { quota } = this.getAuthContext(request).principal;
      if (quota && payload instanceof Readable) {
        done(null, throttle(payload, quota, request.socket));
        return;
      }
      // Charge for the payload of a HEAD response too. It is never sent, but the peer still had to generate
      // it.
      if (request.method === 'HEAD') {
        const body = payload as string | Buffer | undefined;
        quota?.chargeBytes(body?.length ?? 0);
      }
      done(null, payload);
    });
    app.post('/login', (request, reply) => this.#login(request, reply));
    app.post('/logout', (request, reply) => this.#logout(request, reply));
  }

  /**
   * Checks permissions before the body is read. The dispatcher checks a write again once it has the body, and
   * writes the audit record.
   */
  #check(request: FastifyRequest, reply: FastifyReply, services: Services): void {
    const rejection = this.#states.get(request.raw)?.rejection;
    if (rejection) throw rejection;
    const auth = this.getAuthContext(request);
    const method = normalizeMethod(request.method);
    const route = `${method} ${request.routeOptions.url}`;
    const accessRequest = ROUTE_PERMISSIONS[route]?.(request, method);
    if (!accessRequest) {
      if (getBodyBytes(request.raw) > MAX_UNROUTED_BODY_BYTES) throw UNEXPECTED_BODY;
      const isPublic = auth.isAnonymous || auth.principal.jwt !== undefined;
      if (isPublic && SPEC_ROUTES.includes(route)) auth.principal.quota?.chargeApiDescription();
      return;
    }
    const permissions = auth.check(accessRequest, services);
    // Stop if the client disconnected while Fastify was loading. The `close` event has already fired, so any
    // quota acquired below would never be released.
    if (reply.raw.destroyed) {
      void reply.hijack();
      return;
    }
    if ('httpStream' in accessRequest.operation) {
      const release = auth.acquire('watches');
      reply.raw.once('close', release);
    }
    // Streaming routes and `/metrics` bypass the dispatcher, so they are audited here.
    if (method === 'GET') {
      reply.raw.once('close', () => {
        if (auth.hasPerformed) return;
        const { statusCode } = reply.raw;
        const outcome = statusCode < HTTP_STATUS.badRequest ? 'ok' : String(statusCode);
        auth.record('reads', toAuditEvent(accessRequest, permissions), outcome);
      });
    }
  }

  /** Begins a console login. The request has a token, or its body is the secret of a login link. */
  #login(request: FastifyRequest, reply: FastifyReply): FastifyReply {
    const caller = this.getAuthContext(request);
    const secret = caller.isAnonymous ? ((request.body as Buffer | undefined)?.toString() ?? '') : '';
    const auth = secret === '' ? caller : this.#redeemLink(caller, secret);
    if (auth.isAnonymous) throw auth.reject({ act: 'login' }, unauthenticatedError('login requires a token'));
    // The peer would have to remember a login for each subject.
    if (auth.principal.jwt) throw auth.reject({ act: 'login' }, JWT_LOGIN);
    const { proof, cookie } = this.#authenticator.logins.begin(auth.principal);
    auth.record('logins', { act: 'login' });
    this.#setCookie(reply, cookie);
    return sendJson(reply, { proof });
  }

  #redeemLink(caller: Authorizer, secret: string): Authorizer {
    const { loginLinks, secureListener } = this.#authenticator;
    const principal = loginLinks.redeem(secret);
    if (principal) return this.#authenticator.createAuthorizer(caller.address, principal);
    secureListener.rateLimiter.recordFailure(caller.address);
    throw caller.reject({ act: 'login' }, INVALID_LINK);
  }

  /** Ends a console login. The request body is the `proof` that `/login` returned. */
  #logout(request: FastifyRequest, reply: FastifyReply): FastifyReply {
    const principal = this.#authenticator.logins.end(String(request.body));
    if (principal) {
      const { address } = this.getAuthContext(request);
      const auth = this.#authenticator.createAuthorizer(address, principal);
      auth.record('logins', { act: 'logout' });
      this.#setCookie(reply, '');
    }
    return sendJson(reply, { success: true });
  }

  #setCookie(reply: FastifyReply, cookie: string): void {
    const { logins, secureListener } = this.#authenticator;
    const isSecure = secureListener.resolveSource(reply.request.raw).scheme === 'https';
    reply.header('cache-control', 'no-store');
    reply.header('set-cookie', logins.header(cookie, isSecure));
  }
}

/** The maximum body size for requests that do not map to an operation, such as `/logout`. */
const MAX_UNROUTED_BODY_BYTES = 1024;

const UNEXPECTED_BODY = new RumeurError(
  'NOT_FOUND',
  'this route does not exist, or does not accept a request body',
  {
    hint: 'GET /docs lists the routes',
  },
);

const JWT_LOGIN = new RumeurError('FORBIDDEN', 'a JWT cannot log in to the console', {
  hint: 'get a login link with the command `console`',
});

const INVALID_LINK = new RumeurError(
  'UNAUTHENTICATED',
  'this login link was already used, has expired, or belongs to another peer',
  { hint: 'get a new link with the command `console`' },
);

const OVER_QUOTA = new RumeurError('RATE_LIMITED', 'the caller has far exceeded its rate limits', {
  hint: 'stop sending requests for a while',
});
