import type { FastifyRequest, FastifyInstance } from 'fastify';
import type { Route } from '../../contract/operation.ts';
import { type Operation, OPERATIONS } from '../../services/dispatcher.ts';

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

const ROUTES: readonly RouteEntry[] = OPERATIONS.flatMap((operation) => {
  if (!operation.http) return [];
  const { path, method } = operation.http;
  return [{ ...splitPath(path), method, operation }];
});

const getSuffixLength = ({ suffix = '' }: PathShape): number => suffix.length;

/** The routes sorted by longest suffix first, so that the most specific route matches. */
const BY_SUFFIX = ROUTES.toSorted((a, b) => getSuffixLength(b) - getSuffixLength(a));

interface FastifyPath {
  readonly method: Method;
  readonly url: string;
}

function listDistinctPaths(): FastifyPath[] {
  const paths = new Map<string, FastifyPath>();
  for (const { method, prefix, suffix } of ROUTES) {
    const urls = suffix === undefined ? [prefix] : [prefix, `${prefix}/*`];
    for (const url of urls) paths.set(`${method} ${url}`, { method, url });
  }
  return [...paths.values()];
}

/** The routes to register with Fastify. `*` matches the argument and any suffix. */
export const PATHS: readonly FastifyPath[] = listDistinctPaths();

/** The operations that stream over HTTP, each with its Fastify URL pattern. */
export const STREAMS = OPERATIONS.flatMap((operation) => {
  if (!operation.httpStream) return [];
  const { items, path } = operation.httpStream;
  // Fastify's wildcard replaces a placeholder such as `{pattern}`.
  const url = path.replace(/\{\w+\}/, '*');
  return [{ operation, items, url }];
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
      continue;
    }
    const prefixEndsSegment = rest === '' || rest.startsWith('/');
    if (prefixEndsSegment && rest.endsWith(suffix)) {
      const argument = rest.slice('/'.length, rest.length - suffix.length);
      return { operation, argument };
    }
  }
  return undefined;
}

/** Lists the methods for which a path has an operation. */
const listOperationMethods = (path: string): Method[] =>
  (['GET', 'PUT', 'PATCH', 'POST', 'DELETE'] as const).filter(
    (method) => findRoute(method, path) !== undefined,
  );

export const normalizeMethod = (method: string): string => (method === 'HEAD' ? 'GET' : method);

export function getPath(request: FastifyRequest): string {
  const { url = '' } = request.raw;
  const end = url.indexOf('?');
  return end < 0 ? url : url.slice(0, end);
}

export const METHODS = ['GET', 'HEAD', 'PUT', 'PATCH', 'POST', 'DELETE'];

function matchesPattern(path: string, pattern: string): boolean {
  if (!pattern.endsWith('*')) return path === pattern;
  return path.startsWith(pattern.slice(0, -1));
}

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
    if (path === '*') return [...METHODS, 'OPTIONS'];
    const matching = routes.filter(({ url }) => matchesPattern(path, url));
    const found = [...listOperationMethods(path), ...matching.map(({ method }) => method)];
    const methods = METHODS.filter((method) => found.includes(normalizeMethod(method)));
    return methods.length === 0 ? [] : [...methods, 'OPTIONS'];
  });
  app.addHook('onRequest', (request, reply, done) => {
    const isPreflight = request.headers['access-control-request-method'] !== undefined;
    if (request.method !== 'OPTIONS' || isPreflight) {
      done();
      return;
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
