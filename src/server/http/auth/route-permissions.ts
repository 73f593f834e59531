import type { FastifyRequest } from 'fastify';
import type { OperationSpec } from '../../../contract/operation.js';
import { type RequestParts, parseQuery, parsePathArgument } from '../request.js';
import { findRoute, getPath, PATHS, STREAMS } from '../routes.js';
import { getTopicPattern } from '../streaming.js';
import type { AccessRequest } from '../../../services/auth/permissions.js';

/** What a request asks for, as far as its head tells. `undefined`: nothing that takes a grant. */
type RouteRule = (request: FastifyRequest, method: string) => AccessRequest | undefined;

const forOperation: RouteRule = (request, method) => {
  const found = findRoute(method, getPath(request));
  if (!found) return undefined;
  const [{ operation, argument }, { query }] = [found, request as RequestParts];
  const subject = argument === undefined ? undefined : parsePathArgument(argument, query);
  return { act: operation, subject, options: parseQuery(operation, query) };
};

const forStream =
  (act: OperationSpec): RouteRule =>
  (request) => ({
    act,
    subject: act.args.length === 0 ? undefined : getTopicPattern(request),
    options: parseQuery(act, (request as RequestParts).query),
  });

const PUBLIC: RouteRule = () => undefined;

export const SPEC_ROUTES: readonly string[] = ['GET /docs', 'GET /openapi.json', 'GET /asyncapi.json'];

/** All routes of a secure peer. With one that is missing here it does not speak HTTP at all. */
export const ROUTE_PERMISSIONS: Readonly<Record<string, RouteRule>> = {
  ...Object.fromEntries(PATHS.map(({ method, url }) => [`${method} ${url}`, forOperation])),
  ...Object.fromEntries(STREAMS.map(({ url, operation }) => [`GET ${url}`, forStream(operation)])),
  'GET /metrics': () => ({
    act: { name: 'metrics', access: 'read', resource: 'cluster' },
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
