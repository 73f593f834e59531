import type { FastifyRequest } from 'fastify';
import type { OperationSpec } from '../../../contract/operation.js';
import { type Asked, optionsOf, subjectOf } from '../request.js';
import { find, pathOf, PATHS, STREAMS } from '../routes.js';
import { patternOf } from '../topics.js';
import type { Wish } from '../../../services/auth/permissions.js';

/** What a request asks for, as far as its head tells. `undefined`: nothing that takes a grant. */
type WishOf = (request: FastifyRequest, method: string) => Wish | undefined;

const ofTable: WishOf = (request, method) => {
  const found = find(method, pathOf(request));
  if (!found) return undefined;
  const [{ operation, argument }, { query }] = [found, request as Asked];
  const subject = argument === undefined ? undefined : subjectOf(argument, query);
  return { act: operation, subject, options: optionsOf(operation, query) };
};

const ofStream =
  (act: OperationSpec): WishOf =>
  (request) => ({
    act,
    subject: act.args.length === 0 ? undefined : patternOf(request),
    options: optionsOf(act, (request as Asked).query),
  });

const forAnybody: WishOf = () => undefined;

export const DESCRIPTIONS: readonly string[] = ['GET /docs', 'GET /openapi.json', 'GET /asyncapi.json'];

/** All routes of a secure peer. With one that is missing here it does not speak HTTP at all. */
export const WISHES: Readonly<Record<string, WishOf>> = {
  ...Object.fromEntries(PATHS.map(({ method, url }) => [`${method} ${url}`, ofTable])),
  ...Object.fromEntries(STREAMS.map(({ url, operation }) => [`GET ${url}`, ofStream(operation)])),
  'GET /metrics': () => ({
    act: { name: 'metrics', access: 'read', resource: 'cluster' },
    subject: undefined,
    options: {},
  }),
  'GET /': forAnybody,
  ...Object.fromEntries(DESCRIPTIONS.map((route) => [route, forAnybody])),
  'GET /livez': forAnybody,
  'GET /readyz': forAnybody,
  'POST /login': forAnybody,
  'POST /logout': forAnybody,
};
