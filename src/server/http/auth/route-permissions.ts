import type { FastifyRequest } from 'fastify';
import type { OperationSpec } from '../../../contract/operation.ts';
import { type RequestParts, parseQuery, parsePathArgument } from '../request.ts';
import { findRoute, getPath, PATHS, STREAMS } from '../route-matching.ts';
import { getTopicPattern } from '../streaming.ts';
import type { AccessRequest } from '../../../services/auth/required-permissions.ts';

/** Derives the access request from the URL, without the body. Returns `undefined` if no grant is needed. */
type RouteRule = (request: FastifyRequest, method: string) => AccessRequest | undefined;

const forOperation: RouteRule = (request, method) => {
  const found = findRoute(method, getPath(request));
  if (!found) return undefined;
  const { operation, argument } = found;
  const { query } = request as RequestParts;
  const subject = argument === undefined ? undefined : parsePathArgument(argument, query);
  return { operation, subject, options: parseQuery(operation, query) };
};

const forStream =
  (operation: OperationSpec): RouteRule =>
  (request) => ({
    operation,
    subject: operation.args.length === 0 ? undefined : getTopicPattern(request),
    options: parseQuery(operation, (request as RequestParts).query),
  });

const PUBLIC: RouteRule = () => undefined;

export const SPEC_ROUTES: readonly string[] = ['GET /docs', 'GET /openapi.json', 'GET /asyncapi.json'];

/**
 * The permission rules for all routes of a secure peer. If a route has no rule, the HTTP API fails to start.
 */
export const ROUTE_PERMISSIONS: Readonly<Record<string, RouteRule>> = {
  ...Object.fromEntries(PATHS.map(({ method, url }) => [`${method} ${url}`, forOperation])),
  ...Object.fromEntries(STREAMS.map(({ url, operation }) => [`GET ${url}`, forStream(operation)])),
  'GET /metrics': () => ({
    operation: { name: 'metrics', access: 'read', resource: 'cluster' },
    subject: undefined,
    options: {},
  }),
  'GET /': PUBLIC,
  ...Object.fromEntries(SPEC_ROUTES.map((route) => [route, PUBLIC])),
  'GET /livez': PUBLIC,
  'GET /readyz': PUBLIC,
  'POST /login': PUBLIC,
  'POST /logout': PUBLIC,
};
