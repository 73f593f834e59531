import type { FastifyInstance, FastifyRequest } from 'fastify';
import { listVisibleBuckets, canReadCluster } from '../../services/auth/allow-all.js';
import type { Services } from '../../services/dispatcher.js';
import { sendJson } from '../http/response.js';
import { formatConnectCall } from './examples.js';

/** What a peer tells of itself: to who comes by at `/`, to programs, and to people at `/docs`. @param name what people call it */
export function addDocsRoutes(app: FastifyInstance, service: Services, name: string): void {
  const getName = (request: FastifyRequest): string =>
    canReadCluster(app.getAuthContext(request)) ? name : '(withheld)';
  const getExampleBucket =
    (request: FastifyRequest) =>
    (policy: string): string => {
      const buckets = Object.entries(listVisibleBuckets({ service, auth: app.getAuthContext(request) }));
      return buckets.find(([, bucket]) => bucket.policy === policy)?.[0] ?? policy;
    };
  app.get('/', (request, reply) =>
    reply
      .header('content-type', 'text/plain; charset=utf-8')
      .send(renderGreeting(getName(request), getBaseUrl(request))),
  );
  // Of no use to most, and made of many schemas: loaded when somebody asks.
  app.get('/openapi.json', async (request, reply) =>
    sendJson(
      reply,
      (await import('./openapi.js')).buildOpenApi(getBaseUrl(request), getExampleBucket(request)),
    ),
  );
  app.get('/asyncapi.json', async (request, reply) =>
    sendJson(
      reply,
      (await import('./asyncapi.js')).buildAsyncApi(getBaseUrl(request), getExampleBucket(request)),
    ),
  );
  app.get('/docs', async (request, reply) => {
    const { renderDocsPage, POLICY } = await import('./reference-page/page.js');
    return reply
      .header('content-type', 'text/html; charset=utf-8')
      .header('content-security-policy', POLICY)
      .send(renderDocsPage(getName(request), getBaseUrl(request), getExampleBucket(request)));
  });
}

/** At a server that is shared our paths have something before them. */
const getBaseUrl = ({ headers, protocol, raw }: FastifyRequest): string =>
  `${protocol}://${headers.host ?? 'localhost'}${(raw as { baseUrl?: string }).baseUrl ?? ''}`;

const renderGreeting = (name: string, url: string): string => `\
This is Rumeur, a peer-to-peer gossip database; this peer is called ${name}.
A browser shows its console at ${url}/
Over HTTP, for example: curl ${url}/status; all that there is stands at ${url}/docs
Clients connect with Socket.IO: ${formatConnectCall(url)}; for example: node cli.js --url ${url} status
Other peers name ${url.replace(/(?<=[^/])\/rumeur$/, '')} in their config.
`;
