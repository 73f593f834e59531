import type { IncomingMessage, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { RumeurError, toRumeurError } from '../../../model/base/errors.js';
import { sendJson } from '../response.js';
import type { HttpAuthHook } from '../app.js';
import { normalizeMethod } from '../routes.js';
import type { Services } from '../../../services/dispatcher.js';
import { MAX_PAUSE_MS } from '../../../services/auth/caller-quota.js';
import { type Authorizer, toAuditEvent, unauthenticatedError } from '../../../services/auth/authorizer.js';
import { SPEC_ROUTES, ROUTE_PERMISSIONS } from './route-permissions.js';
import { runAfter, getBodyBytes, charge, throttle } from './throttle.js';
import type { Authenticator } from '../../../services/auth/authenticator.js';

interface RequestState {
  readonly auth: Authorizer;
  /** The framework tells it, with the headers that let a page read it. */
  refusal?: RumeurError;
}

/** The HTTP door of a secure peer: who asks, whether he may, and what it costs him. */
export class HttpAuthPlugin implements HttpAuthHook {
  readonly #authenticator: Authenticator;
  readonly #states = new WeakMap<IncomingMessage, RequestState>();

  constructor(authenticator: Authenticator) {
    this.#authenticator = authenticator;
  }

  receive(request: IncomingMessage, response: ServerResponse, next: (isAdmitted: boolean) => void): void {
    const authResult = this.#authenticator.identify(request);
    const { auth } = authResult;
    const { quota } = auth.principal;
    const state: RequestState = { auth };
    this.#states.set(request, state);
    this.#authenticator.secureListener.setUser(request.socket, auth);
    // Ours, beside the many that a stream has.
    response.setMaxListeners(response.getMaxListeners() + 4);
    charge(quota, request, response);
    // It is not booked, so that a debt is paid soon after a flood has ended.
    if ((quota?.pauseMs ?? 0) > MAX_PAUSE_MS) {
      state.refusal = OVER_QUOTA;
      return runAfter(MAX_PAUSE_MS, request.socket, () => next(false));
    }
    try {
      response.once(
        'close',
        this.#authenticator.admit(authResult, () => response.destroy()),
      );
      auth.countRequest();
    } catch (thrown) {
      state.refusal = toRumeurError(thrown);
    }
    runAfter(quota?.pauseMs ?? 0, request.socket, () => next(!state.refusal));
  }

  getAuthContext({ raw }: Pick<FastifyRequest, 'raw'>): Authorizer {
    const state = this.#states.get(raw);
    if (state) return state.auth;
    throw new RumeurError('INTERNAL', 'a request has come past the reception');
  }

  guard(app: FastifyInstance, service: Services): void {
    app.addHook('onRoute', ({ method, url }) => {
      const route = `${normalizeMethod(String(method))} ${url}`;
      if (!ROUTE_PERMISSIONS[route]) throw new RumeurError('INTERNAL', `nobody has said who may ${route}`);
    });
    app.addHook('onRequest', (request, reply, done) => {
      this.#check(request, reply, service);
      done();
    });
    app.addHook('onSend', (request, _reply, payload, done) => {
      const { quota } = this.getAuthContext(request).principal;
      if (quota && payload instanceof Readable) return done(null, throttle(payload, quota, request.socket));
      // It crosses no connection, and was made all the same.
      if (request.method === 'HEAD')
        quota?.chargeBytes((payload as string | Buffer | undefined)?.length ?? 0);
      done(null, payload);
    });
    app.post('/login', (request, reply) => this.#login(request, reply));
    app.post('/logout', (request, reply) => this.#logout(request, reply));
  }

  /** Before the body is read. What writes is checked again with it, and recorded, when it is performed. */
  #check(request: FastifyRequest, reply: FastifyReply, service: Services): void {
    const refusal = this.#states.get(request.raw)?.refusal;
    if (refusal) throw refusal;
    const [auth, method] = [this.getAuthContext(request), normalizeMethod(request.method)];
    const route = `${method} ${request.routeOptions.url}`;
    const accessRequest = ROUTE_PERMISSIONS[route]?.(request, method);
    if (!accessRequest) {
      if (getBodyBytes(request.raw) > MAX_UNROUTED_BODY_BYTES) throw UNEXPECTED_BODY;
      if (auth.isAnonymous && SPEC_ROUTES.includes(route)) auth.principal.quota?.chargeApiDescription();
      return;
    }
    const permissions = auth.check(accessRequest, service);
    // It has left while the framework was loaded, and would never give back what it takes.
    if (reply.raw.destroyed) return void reply.hijack();
    if ('httpStream' in accessRequest.act) reply.raw.once('close', auth.acquire('watches'));
    // Endless streams and metrics do not pass through the dispatcher, so they are audited here.
    if (method === 'GET')
      reply.raw.once('close', () => {
        const { statusCode } = reply.raw;
        if (!auth.hasPerformed)
          auth.record(
            'reads',
            toAuditEvent(accessRequest, permissions),
            statusCode < 400 ? 'ok' : String(statusCode),
          );
      });
  }

  #login(request: FastifyRequest, reply: FastifyReply): FastifyReply {
    const auth = this.getAuthContext(request);
    if (auth.isAnonymous) throw auth.refuse({ act: 'login' }, unauthenticatedError('login needs a token'));
    const { proof, cookie } = this.#authenticator.logins.begin(auth.principal);
    auth.record('logins', { act: 'login' });
    return sendJson(this.#withCookie(reply, cookie), { proof });
  }

  /** The body is the proof. */
  #logout(request: FastifyRequest, reply: FastifyReply): FastifyReply {
    const principal = this.#authenticator.logins.end(String(request.body));
    if (principal)
      this.#authenticator
        .createAuthorizer(this.getAuthContext(request).address, principal)
        .record('logins', { act: 'logout' });
    return sendJson(principal ? this.#withCookie(reply, '') : reply, { success: true });
  }

  #withCookie(reply: FastifyReply, cookie: string): FastifyReply {
    const { logins, secureListener } = this.#authenticator;
    const isSecure = secureListener.resolveSource(reply.request.raw).scheme === 'https';
    return reply.header('cache-control', 'no-store').header('set-cookie', logins.header(cookie, isSecure));
  }
}

/** What anybody may send where no operation is. */
const MAX_UNROUTED_BODY_BYTES = 1024;

const UNEXPECTED_BODY = new RumeurError('NOT_FOUND', 'nothing takes a body at this path, by this method', {
  hint: 'GET /docs tells what there is',
});

const OVER_QUOTA = new RumeurError('RATE_LIMITED', 'this caller is far beyond its bounds', {
  hint: 'send nothing for a while',
});
