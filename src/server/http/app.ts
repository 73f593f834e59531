import type { RequestListener } from 'node:http';
import { Readable } from 'node:stream';
import {
  fastify,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type preParsingHookHandler,
} from 'fastify';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import type { ValueLimits } from '../../contract/json.js';
import { readAt } from '../../services/consensus/linearizable-read.js';
import { renderLine } from '../../contract/json-text.js';
import type { Caller, Operation, Reply } from '../../contract/operation.js';
import { listing, rangeIn } from '../../services/kv/scan-handlers.js';
import { FREE_PASS } from '../../services/auth/allow-all.js';
import type { Page, Row } from '../../contract/types/rows.js';
import type { Services } from '../../services/services.js';
import { type Soon, soon } from '../../contract/maybe-promise.js';
import { isStreamed, send, sendError, sendJson, type Subject } from './response.js';
import { sendChanges } from './changes.js';
import { NDJSON } from './streaming.js';
import { sendTopics } from './topics.js';
import { type Asked, callOf, type HttpCall } from './request.js';
import { addDocuments } from '../spec/docs-routes.js';
import { errorOf } from './errors.js';
import { addProbes } from './monitoring/health-probes.js';
import { addMetrics, type MetricsOptions } from './monitoring/metrics.js';
import { addMethodDiscovery } from './methods.js';
import { monitorStatus } from './monitoring/monitor.js';
import type { Reception } from './auth/auth-hook.js';
import { checkQueryEncoding, UnsupportedRequest } from './request-checks.js';
import { Room } from './inflight-bytes-limiter.js';
import { find, methodOf, pathOf, PATHS } from './routes.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import cors from '@fastify/cors';
import accepts from 'accepts';

export interface HttpOptions extends MetricsOptions {
  /** What people call this peer. */
  readonly name: string;
  readonly limits: ValueLimits;
  readonly tables: TableRegistry;
  /** Other origins whose pages may ask. The guard of the server comes before. */
  readonly allowedOrigins: readonly string[];
  /** In a demo: the urls of all its peers, to which the console talks too. */
  readonly fellows?: readonly string[] | undefined;
  /** Of a secure peer. */
  readonly reception?: Reception | undefined;
  /** Told of errors that are no caller's fault. */
  readonly report: (error: RumeurError, operation: string) => void;
}

/** Of a stream little is read at a time: somebody may never read it. */
const [ROWS_AT_ONCE, BYTES_AT_ONCE] = [1000, 2 ** 16];

/** The HTTP API, made of the table of operations. */
export async function openApp(service: Services, options: HttpOptions): Promise<RequestListener> {
  const { limits, allowedOrigins, meter, report, reception } = options;
  const app: FastifyInstance = fastify({
    // A batch has some values of the greatest size.
    bodyLimit: 4 * limits.valueBytes + 2 ** 20,
    routerOptions: { maxParamLength: 2 ** 14 },
    frameworkErrors: (error, _request, reply) => void sendError(reply, errorOf(error)),
  });
  const shared: Omit<Metered, 'pass'> = {
    service,
    limits,
    meter,
    write: (bucket, ops, safety) => service.kv.write(bucket, ops, safety),
    underWay: (_bytes, write) => write(),
  };
  app.decorate('room', new Room(options.tables, ({ req }) => reception?.passOf({ raw: req }).callerId));
  app.decorate('passOf', (request: FastifyRequest) => (reception ? reception.passOf(request) : FREE_PASS));
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  addMethodDiscovery(app);
  if (allowedOrigins.length > 0) {
    const methods = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];
    await app.register(cors, {
      origin: [...allowedOrigins],
      methods,
      exposedHeaders: ['etag', 'retry-after'],
    });
  }
  reception?.guard(app, service);
  app.addHook('onRequest', (request, _reply, done) => {
    checkQueryEncoding(request.url);
    done();
  });
  app.setErrorHandler((thrown, request, reply) => {
    const error = errorOf(thrown);
    if (error.code === 'INTERNAL') report(error, `${request.method} ${pathOf(request)}`);
    return sendError(reply, app.passOf(request).told(error));
  });
  app.setNotFoundHandler((request, reply) => notFound(request, reply));
  for (const { method, url } of PATHS)
    app.route({
      method,
      url,
      preParsing: method === 'GET' ? [] : [makeRoom],
      handler: (request, reply) =>
        serve(
          { pass: app.passOf(request), disconnectSignal: () => signalOnClose(reply), ...shared },
          request,
          reply,
        ),
    });
  app.get('/changes', (request, reply) => sendChanges(service, request, reply));
  app.get('/topics/*', (request, reply) => sendTopics(service, request, reply));
  addProbes(app, service);
  addMetrics(app, service, options);
  addDocuments(app, service, options.name);
  await app.ready();
  return (request, response) => app.routing(request, response);
}

interface Metered extends Caller {
  readonly meter: MetricsOptions['meter'];
}

function signalOnClose({ raw }: FastifyReply): AbortSignal {
  if (raw.destroyed) return AbortSignal.abort();
  const closed = new AbortController();
  raw.once('close', () => closed.abort());
  return closed.signal;
}

const makeRoom: preParsingHookHandler = (request, reply, body, next) => {
  const { room, initialConfig } = request.server;
  const length = request.headers['content-length'];
  if (length === undefined && request.headers['transfer-encoding'] !== undefined) {
    // `pipeline` would destroy the request on an error, and the rest of the body could not be discarded.
    const measured = room.measured(reply.raw).on('error', () => undefined);
    return next(null, body.once('error', (error) => measured.destroy(error)).pipe(measured));
  }
  // What is larger than any body may be is refused as such.
  if (Number(length ?? 0) <= (initialConfig.bodyLimit ?? 0)) room.take(reply.raw, Number(length ?? 0));
  next(null, body);
};

/**
 * Answers at once where the operation does. The framework gets neither a promise nor the reply, which looks like one: it would
 * watch each answer to its end, with a dozen listeners.
 */
function serve(caller: Metered, request: FastifyRequest, reply: FastifyReply): void {
  const answered = answer(caller, request, reply);
  if (answered instanceof Promise)
    answered.catch(
      (thrown: unknown) => void reply.send(thrown instanceof Error ? thrown : toRumeurError(thrown)),
    );
}

function answer(caller: Metered, request: FastifyRequest, reply: FastifyReply): Soon<unknown> {
  const found = find(methodOf(request.method), pathOf(request));
  if (!found) return notFound(request, reply);
  const { operation } = found;
  const call = callOf(found, request as Asked, (bucket) => caller.service.kv.policy(bucket));
  if (isStreamWanted(operation, request)) return stream(caller, reply, operation, call);
  if (operation.name === 'status')
    return monitorStatus(caller, call.options.bucket).then((status) => void sendJson(reply, status));
  // First, as a bucket may be unknown: nobody would hear what becomes of something that has begun.
  const about = aboutOf(caller.service, operation, call);
  const result = caller.meter.run(operation.name, () => perform(caller, operation, call));
  return soon(result, (answered) => void send(request, reply, operation, about, answered));
}

/** Performs the operation. With an `If-Match` list, it tries each version in turn; each attempt is atomic. */
function perform(caller: Caller, operation: Operation, call: HttpCall): Soon<Reply> {
  const result = caller.pass.perform(operation, caller, call.args, call.options);
  if (call.otherVersions === undefined) return result;
  const [ifVersion, ...otherVersions] = call.otherVersions;
  return Promise.resolve(result).catch((error: unknown) => {
    if (ifVersion === undefined || toRumeurError(error).code !== 'PRECONDITION_FAILED') throw error;
    return perform(caller, operation, { ...call, options: { ...call.options, ifVersion }, otherVersions });
  });
}

/** @throws `BUCKET_UNKNOWN` */
function aboutOf(service: Services, { name }: Operation, { subject, args, options }: HttpCall): Subject {
  const policy = subject === undefined ? undefined : service.kv.policy(options.bucket ?? 'default');
  const isOneWrite = !policy?.storesMembers && !policy?.aggregate;
  const written = name === 'set' ? (args[1] as string | Uint8Array) : undefined;
  const led = policy?.usesConsensus ? service.consensus.bucket(options.bucket ?? 'default') : undefined;
  return { subject, isOneWrite, written, led };
}

const isStreamWanted = ({ name }: Operation, { raw }: FastifyRequest): boolean =>
  isStreamed(name) && accepts(raw).type(['application/json', NDJSON]) === NDJSON;

/** All rows, one a line, page after page as they are read. */
async function stream(
  { service }: Caller,
  reply: FastifyReply,
  operation: Operation,
  { options }: HttpCall,
): Promise<void> {
  const keysOnly = operation.name === 'keys';
  const { conflicts, maxValueBytes } = options;
  const range = { ...rangeIn(options), conflicts, maxValueBytes };
  const listed = listing(service, {});
  // Else all would be read and dropped, long after the answer.
  let left = reply.request.method === 'HEAD' ? 1 : (options.limit ?? Infinity);
  const read = async (after = range.after): Promise<Page<Row>> =>
    service.kv.scan(options.bucket ?? 'default', {
      ...range,
      ...(after === undefined ? {} : { after }),
      keysOnly,
      limit: Math.min(ROWS_AT_ONCE, left),
      maxBytes: BYTES_AT_ONCE,
    });
  // What is wrong with the question is told before anything is sent.
  const first = await readAt(service.kv, options, () => read());
  async function* lines(): AsyncGenerator<string> {
    for (let page = first; ; page = await read(page.after)) {
      left -= page.rows.length;
      const rows = page.rows.map((row) => renderLine(keysOnly ? row.key : listed(row)));
      if (rows.length > 0) yield `${rows.join('\n')}\n`;
      if (page.after === undefined || left <= 0) return;
    }
  }
  reply.header('content-type', NDJSON).send(Readable.from(lines(), { objectMode: false }));
}

function notFound(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const path = pathOf(request);
  const methods = request.server.listMethods(path);
  if (methods.length === 0) {
    const what = JSON.stringify(path.slice(0, 100));
    return sendError(
      reply,
      new RumeurError('NOT_FOUND', `nothing is at ${what}`, { hint: 'GET / tells what there is' }),
    );
  }
  const allow = methods.join(', ');
  const message = `the method ${request.method} is not allowed for this path`;
  return sendError(reply, new UnsupportedRequest(405, message, `use one of ${allow}`, { allow }));
}
