import type { FastifyRequest } from 'fastify';
import { findEvent } from '../../socketio/table.js';
import { type Asked, optionsOf, subjectOf } from '../request.js';
import { FEED_OPTIONS } from '../changes.js';
import { find, pathOf, PATHS } from '../routes.js';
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

const forAnybody: WishOf = () => undefined;

export const DESCRIPTIONS: readonly string[] = ['GET /docs', 'GET /openapi.json', 'GET /asyncapi.json'];

/** All routes of a secure peer. With one that is missing here it does not speak HTTP at all. */
export const WISHES: Readonly<Record<string, WishOf>> = {
  ...Object.fromEntries(PATHS.map(({ method, url }) => [`${method} ${url}`, ofTable])),
  'GET /changes': (request) => ({
    act: findEvent('watch'),
    subject: undefined,
    options: optionsOf({ options: FEED_OPTIONS }, (request as Asked).query),
  }),
  'GET /topics/*': (request) => ({ act: findEvent('subscribe'), subject: patternOf(request), options: {} }),
  'GET /metrics': () => ({
    act: { name: 'metrics', access: 'read', touches: 'cluster' },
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
