import type { FastifyRequest, FastifyInstance } from 'fastify';
import type { Route } from '../../contract/operation.js';
import { type Operation, OPERATIONS } from '../../services/dispatcher.js';

type Method = Route['method'];

/** The parts of a path before and after its argument. `suffix` is `undefined` if the path has no argument. */
interface PathShape {
  readonly prefix: string;
  readonly suffix: string | undefined;
}

interface RouteEntry extends PathShape {
  readonly method: Method;
  readonly operation: Operation;
}

/** Splits a path such as `/key/{key}/incr`. The argument between prefix and suffix may contain slashes. */
function splitPath(path: string): PathShape {
  const [prefix = '', suffix] = path.split(/\/\{\w+\}/);
  return { prefix, suffix };
}

const ROUTES: readonly RouteEntry[] = OPERATIONS.flatMap((operation) =>
  operation.http ? [{ ...splitPath(operation.http.path), method: operation.http.method, operation }] : [],
);

/** The routes sorted by longest suffix first, so that the most specific route matches. */
const BY_SUFFIX = [...ROUTES].sort((a, b) => (b.suffix?.length ?? 0) - (a.suffix?.length ?? 0));

/** The routes to register with Fastify. `*` matches the argument and any suffix. */
export const PATHS: readonly { readonly method: Method; readonly url: string }[] = [
  ...new Map(
    ROUTES.flatMap(({ method, prefix, suffix }) => {
      const urls = suffix === undefined ? [prefix] : [prefix, `${prefix}/*`];
      return urls.map((url) => [`${method} ${url}`, { method, url }] as const);
    }),
  ).values(),
];

/** The operations that stream over HTTP, each with its Fastify URL pattern. */
export const STREAMS = OPERATIONS.flatMap((operation) => {
  const { httpStream } = operation;
  return httpStream
    ? [{ operation, items: httpStream.items, url: httpStream.path.replace(/\{\w+\}/, '*') }]
    : [];
});

export interface RouteMatch {
  readonly operation: Operation;
  /** The path argument, still percent-encoded. It is `undefined` if the route has no argument. */
  readonly argument: string | undefined;
}

/**
 * Finds the operation of a request.
 * @param path the URL without the query
 */
export function findRoute(method: string, path: string): RouteMatch | undefined {
  for (const { prefix, suffix, method: routeMethod, operation } of BY_SUFFIX) {
    if (routeMethod !== method || !path.startsWith(prefix)) continue;
    const rest = path.slice(prefix.length);
    if (suffix === undefined) {
      if (rest === '') return { operation, argument: undefined };
    } else if ((rest === '' || rest.startsWith('/')) && rest.endsWith(suffix)) {
      return { operation, argument: rest.slice(1, rest.length - suffix.length) };
    }
  }
  return undefined;
}

/** Lists the methods for which a path has an operation. */
export const listOperationMethods = (path: string): Method[] =>
  (['GET', 'PUT', 'POST', 'DELETE'] as const).filter((method) => findRoute(method, path) !== undefined);

export const normalizeMethod = (method: string): string => (method === 'HEAD' ? 'GET' : method);

export function getPath({ raw: { url = '' } }: FastifyRequest): string {
  const end = url.indexOf('?');
  return end < 0 ? url : url.slice(0, end);
}

const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];

/**
 * Answers `OPTIONS` requests with an `Allow` header (RFC 9110, section 9.3.7). HAProxy uses `OPTIONS /` as
 * its default health check. This function also adds `app.listMethods`, which 405 responses use.
 *
 * Call this function before adding any route. Also call it before registering the CORS plugin, which cannot
 * handle `OPTIONS` requests that are not preflights.
 */
export function addMethodDiscovery(app: FastifyInstance): void {
  /** The routes that are not operations, such as `/metrics`. */
  const routes: { readonly url: string; readonly method: string }[] = [];
  app.addHook('onRoute', ({ url, method }) => {
    const isOperation = PATHS.some((path) => path.url === url && path.method === method);
    if (url !== '*' && !isOperation) routes.push({ url, method: String(method) });
  });
  app.decorate('listMethods', (path: string): string[] => {
    const matching = routes.filter(({ url }) =>
      url.endsWith('*') ? path.startsWith(url.slice(0, -1)) : url === path,
    );
    const found =
      path === '*' ? METHODS : [...listOperationMethods(path), ...matching.map(({ method }) => method)];
    const methods = METHODS.filter((method) => found.includes(method === 'HEAD' ? 'GET' : method));
    return methods.length === 0 ? [] : [...methods, 'OPTIONS'];
  });
  app.addHook('onRequest', (request, reply, done) => {
    if (request.method !== 'OPTIONS' || request.headers['access-control-request-method'] !== undefined) {
      return done();
    }
    const methods = app.listMethods(getPath(request));
    if (methods.length === 0) void reply.code(404).send();
    else void reply.code(200).header('allow', methods.join(', ')).send();
  });
}

declare module 'fastify' {
  interface FastifyInstance {
    /** Returns the methods that a path allows; none if the path does not exist. */
    readonly listMethods: (path: string) => string[];
  }
}
