import type { RequestListener } from 'node:http';
import { Readable } from 'node:stream';
import {
  fastify,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type preParsingHookHandler,
} from 'fastify';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import type { ValueLimits } from '../../contract/json-validation.ts';
import { renderLine } from '../../contract/value-codec.ts';
import { accessesKeys, type Reply } from '../../contract/operation.ts';
import { getBucket } from '../../contract/shared-options.ts';
import type {
  FullCaller,
  Dispatcher,
  Operation,
  RowsReply,
  Services,
  AuthContext,
} from '../../services/dispatcher.ts';
import { ALLOW_ALL } from '../../services/auth/allow-all.ts';
import { type MaybePromise, andThen } from '../../plumbing/async/maybe-promise.ts';
import { sendResult, sendError, type ResponseContext } from './response.ts';
import { sendChanges, NDJSON, sendTopics } from './streaming.ts';
import { type RequestParts, parseRequest, type HttpCall } from './request.ts';
import { addSession, SESSION_HEADER, setSessionHeader } from './session-header.ts';
import { addDocsRoutes } from '../spec/docs-routes.ts';
import { normalizeError } from './errors.ts';
import { addHealthProbes } from './monitoring/health-probes.ts';
import { addMetrics, type MetricsOptions } from './monitoring/metrics.ts';
import { trackRequest, trackStream } from './monitoring/track-requests.ts';
import {
  addMethodDiscovery,
  findRoute,
  normalizeMethod,
  getPath,
  METHODS,
  PATHS,
  STREAMS,
} from './route-matching.ts';
import { checkQueryEncoding, UnsupportedRequest } from './request-encoding-checks.ts';
import { InflightBytesLimiter } from './inflight-bytes-limiter.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import cors from '@fastify/cors';
import accepts from 'accepts';
import type { HttpAuthPlugin } from './auth/auth-plugin.ts';
import { maxMessageBytes } from '../socketio/limits.ts';

export interface HttpOptions extends Omit<MetricsOptions, 'meter'> {
  /** The name of this peer. */
  readonly name: string;
  readonly limits: ValueLimits;
  readonly tables: TableRegistry;
  /**
   * The other origins whose web pages may send requests (CORS). A request must first pass the HTTP server's
   * own origin check.
   */
  readonly allowedOrigins: readonly string[];
  /** In a demo cluster, the urls of all peers. The console may connect to them. */
  readonly demoPeerUrls?: readonly string[] | undefined;
  /** Set only on a secure peer. */
  readonly httpAuth?: HttpAuthPlugin | undefined;
  /** The command line that prints a login link, for the login page. */
  readonly loginCommand?: string | undefined;
  /** How the user runs the command line, for the hints of the console. */
  readonly program?: string | undefined;
  /** Called with internal errors. Errors caused by a client are not reported. */
  readonly report: (error: RumeurError, operation: string) => void;
}

const STREAM_SENDERS = { changes: sendChanges, messages: sendTopics };

/** Builds the HTTP API from the operation definitions. */
export async function openApp(dispatcher: Dispatcher, options: HttpOptions): Promise<RequestListener> {
  const { limits, allowedOrigins, report, httpAuth } = options;
  const { defaultCaller, meter } = dispatcher;
  const { services } = defaultCaller;
  const app: FastifyInstance = fastify({
    bodyLimit: maxMessageBytes(limits),
    routerOptions: { maxParamLength: 2 ** 14 },
    frameworkErrors: (error, _request, reply) => void sendError(reply, normalizeError(error)),
  });
  const inflightBytes = new InflightBytesLimiter(options.tables, (response) => {
    const auth = httpAuth?.getAuthContext({ raw: response.req });
    return auth?.callerId;
  });
  app.decorate('inflightBytes', inflightBytes);
  app.decorate('getAuthContext', (request: FastifyRequest) =>
    httpAuth ? httpAuth.getAuthContext(request) : ALLOW_ALL,
  );
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  addMethodDiscovery(app);
  if (allowedOrigins.length > 0) {
    await app.register(cors, {
      origin: [...allowedOrigins],
      methods: METHODS,
      exposedHeaders: ['etag', 'retry-after', SESSION_HEADER],
    });
  }
  httpAuth?.guard(app, services);
  app.addHook('onRequest', (request, _reply, done) => {
    checkQueryEncoding(request.url);
    done();
  });
  app.setErrorHandler((thrown, request, reply) => {
    const error = normalizeError(thrown);
    if (error.code === 'INTERNAL') report(error, `${request.method} ${getPath(request)}`);
    return sendError(reply, app.getAuthContext(request).redactError(error));
  });
  app.setNotFoundHandler((request, reply) => sendNotFound(request, reply));
  for (const { method, url } of PATHS) {
    app.route({
      method,
      url,
      preParsing: method === 'GET' ? [] : [reserveBodyBytes],
      handler: (request, reply) => {
        // The signal identifies the connection. Each further one would keep a channel to a holder open.
        let closed: AbortSignal | undefined;
        const disconnectSignal = (): AbortSignal => {
          closed ??= signalOnClose(reply);
          return closed;
        };
        const usage = trackRequest(services, reply);
        const caller = { ...defaultCaller, auth: app.getAuthContext(request), usage, disconnectSignal };
        serve(dispatcher, caller, request, reply);
      },
    });
  }
  addStreamRoutes(app, defaultCaller);
  addHealthProbes(app, services);
  addMetrics(app, services, { ...options, meter });
  addDocsRoutes(app, services, options.name);
  await app.ready();
  return (request, response) => app.routing(request, response);
}

function addStreamRoutes(app: FastifyInstance, caller: FullCaller): void {
  for (const { url, items, operation } of STREAMS) {
    app.get(url, (request, reply) => {
      trackStream(caller.services, reply).countCall(operation);
      return STREAM_SENDERS[items](caller, operation, request, reply);
    });
  }
}

function signalOnClose({ raw }: FastifyReply): AbortSignal {
  if (raw.destroyed) return AbortSignal.abort();
  const closed = new AbortController();
  raw.once('close', () => closed.abort());
  return closed.signal;
}

const reserveBodyBytes: preParsingHookHandler = (request, reply, body, next) => {
  const { inflightBytes, initialConfig } = request.server;
  const length = request.headers['content-length'];
  if (length === undefined && request.headers['transfer-encoding'] !== undefined) {
    // Use `pipe` rather than `pipeline`. On an error, `pipeline` would destroy the request, and the rest of
    // the body could then not be read and discarded.
    const measured = inflightBytes.reserveStreamed(reply.raw);
    measured.on('error', () => undefined);
    body.once('error', (error) => measured.destroy(error));
    body.pipe(measured);
    next(null, measured);
    return;
  }
  const bytes = Number(length ?? 0);
  const { bodyLimit = 0 } = initialConfig;
  // Reserve nothing for an oversized body, so that Fastify rejects it as too large.
  if (bytes <= bodyLimit) inflightBytes.reserve(reply.raw, bytes);
  next(null, body);
};

/**
 * Handles a request, synchronously if the operation is synchronous. It deliberately returns nothing. If it
 * returned a promise or the reply (which is thenable), Fastify would add a dozen listeners to track each
 * response.
 */
function serve(
  dispatcher: Dispatcher,
  caller: FullCaller,
  request: FastifyRequest,
  reply: FastifyReply,
): void {
  const bucketWait = awaitBucket(caller.services, request);
  const response = bucketWait
    ? bucketWait.then(respond.bind(undefined, dispatcher, caller, request, reply))
    : respond(dispatcher, caller, request, reply);
  if (response instanceof Promise) {
    response.catch((thrown: unknown) => {
      const error = thrown instanceof Error ? thrown : toRumeurError(thrown);
      void reply.send(error);
    });
  }
}

const wantsNdjson = ({ raw }: FastifyRequest): boolean =>
  accepts(raw).type(['application/json', NDJSON]) === NDJSON;

/** The parsing of a request needs the policy of its bucket, which a starting peer may still have to learn. */
function awaitBucket(
  { catchUp, lagGuard, placement }: Services,
  { query }: FastifyRequest,
): MaybePromise<void> {
  if (!catchUp.delaysReads) return;
  const { bucket } = query as { readonly bucket?: unknown };
  if (typeof bucket === 'string' && placement.find(bucket).length === 0) return lagGuard.whenCaughtUp();
}

function respond(
  dispatcher: Dispatcher,
  caller: FullCaller,
  request: FastifyRequest,
  reply: FastifyReply,
): MaybePromise<unknown> {
  const found = findRoute(normalizeMethod(request.method), getPath(request));
  if (!found) return sendNotFound(request, reply);
  const { operation } = found;
  const { placement } = caller.services;
  const keepsSiblings = (bucket: string): boolean => placement.resolve(bucket).policy.keepsSiblings;
  const parsed = parseRequest(found, request as RequestParts, keepsSiblings);
  const call = addSession(parsed, operation, request);
  if (operation.ndjsonVariant && wantsNdjson(request)) {
    return sendRows(dispatcher, caller, operation.ndjsonVariant, call, reply);
  }
  // Build the response context before starting the operation. `buildResponseContext` throws for an unknown
  // bucket. If the operation had already started by then, its promise would never be awaited.
  const context = buildResponseContext(caller.services, operation, call);
  const result = execute(dispatcher, caller, operation.httpVariant ?? operation, call);
  return andThen(result, (response) => {
    setSessionHeader(caller.services, reply, response);
    sendResult(request, reply, operation, context, response);
  });
}

/**
 * Performs the operation. If `If-Match` lists several versions, each version is tried as a separate atomic
 * write until one matches.
 */
function execute(
  dispatcher: Dispatcher,
  caller: FullCaller,
  operation: Operation,
  call: HttpCall,
): MaybePromise<Reply> {
  const result = dispatcher.dispatch(caller, operation, call.args, call.options);
  if (call.otherVersions === undefined) return result;
  const [ifVersion, ...otherVersions] = call.otherVersions;
  return Promise.resolve(result).catch((error: unknown) => {
    if (toRumeurError(error).code !== 'PRECONDITION_FAILED') throw error;
    // No version of the list has matched.
    if (ifVersion === undefined) throw error;
    return execute(dispatcher, caller, operation, {
      ...call,
      options: { ...call.options, ifVersion },
      otherVersions,
    });
  });
}

/** @throws `BUCKET_UNKNOWN` */
function buildResponseContext(
  services: Services,
  operation: Operation,
  { subject, args, options }: HttpCall,
): ResponseContext {
  const hasKey = subject !== undefined && accessesKeys(operation);
  const bucket = hasKey ? services.placement.resolve(getBucket(options)) : undefined;
  const policy = bucket?.policy;
  // A set or a counter combines several writes, so no single version can be its ETag.
  const combinesWrites = Boolean(policy?.storesSetMembers) || Boolean(policy?.aggregate);
  const hasEtag = !combinesWrites;
  // The value follows the key.
  const written = operation.http?.echoesValue ? (args[1] as string | Uint8Array) : undefined;
  const leaderBucket = policy?.usesConsensus ? bucket?.storedNames[0] : undefined;
  // This peer may drop its copy while the call runs, which must not fail a call that has succeeded.
  const findGroup: ResponseContext['findGroup'] = () => {
    if (!leaderBucket) return undefined;
    return services.consensus.buckets.get(leaderBucket)?.state;
  };
  return { subject, hasEtag, written, findGroup };
}

/** Sends all rows as NDJSON, page by page as the client reads them. */
async function sendRows(
  dispatcher: Dispatcher,
  caller: FullCaller,
  operation: Operation,
  { args, options }: HttpCall,
  reply: FastifyReply,
): Promise<void> {
  // For a HEAD request, read only one row. Otherwise Fastify would read all rows just to discard them.
  const limited = reply.request.method === 'HEAD' ? { ...options, limit: 1 } : options;
  const result = await dispatcher.dispatch(caller, operation, args, limited);
  setSessionHeader(caller.services, reply, result);
  const { value: pages } = result as RowsReply;
  async function* lines(): AsyncGenerator<string> {
    for await (const rows of pages) yield `${rows.map(renderLine).join('\n')}\n`;
  }
  const body = Readable.from(lines(), { objectMode: false });
  reply.header('content-type', NDJSON).send(body);
}

function sendNotFound(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const path = getPath(request);
  const methods = request.server.listMethods(path);
  if (methods.length === 0) {
    const quotedPath = JSON.stringify(path.slice(0, 100));
    return sendError(
      reply,
      new RumeurError('NOT_FOUND', `no route matches ${quotedPath}`, { hint: 'GET /docs lists the routes' }),
    );
  }
  const allow = methods.join(', ');
  const message = `the method ${request.method} is not allowed for this path`;
  const error = new UnsupportedRequest(HTTP_STATUS.methodNotAllowed, message, `use one of ${allow}`, {
    allow,
  });
  return sendError(reply, error);
}

declare module 'fastify' {
  interface FastifyInstance {
    readonly getAuthContext: (request: FastifyRequest) => AuthContext;
  }
}
