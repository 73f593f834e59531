import type { FastifyInstance, FastifyRequest } from 'fastify';
import { listVisibleBuckets, canReadCluster } from '../../services/auth/allow-all.js';
import type { Services } from '../../services/dispatcher.js';
import { sendJson } from '../http/response.js';
import { formatConnectCall } from './examples.js';

/**
 * Adds the greeting at `/`, the OpenAPI and AsyncAPI descriptions, and the reference page at `/docs`.
 * @param name the name of this peer
 */
export function addDocsRoutes(app: FastifyInstance, services: Services, name: string): void {
  const getName = (request: FastifyRequest): string =>
    canReadCluster(app.getAuthContext(request)) ? name : '(withheld)';
  const getExampleBucket =
    (request: FastifyRequest) =>
    (policy: string): string => {
      const buckets = listVisibleBuckets({ services, auth: app.getAuthContext(request) });
      return buckets.find(({ bucket }) => bucket.policy.name === policy)?.bucket.uniqueName ?? policy;
    };
  app.get('/', (request, reply) =>
    reply
      .header('content-type', 'text/plain; charset=utf-8')
      .send(renderGreeting(getName(request), getBaseUrl(request))),
  );
  // Load these modules on demand, because they build many schemas and are rarely used.
  app.get('/openapi.json', async (request, reply) =>
    sendJson(
      reply,
      (await import('./on-demand.js')).buildOpenApi(getBaseUrl(request), getExampleBucket(request)),
    ),
  );
  app.get('/asyncapi.json', async (request, reply) =>
    sendJson(
      reply,
      (await import('./on-demand.js')).buildAsyncApi(getBaseUrl(request), getExampleBucket(request)),
    ),
  );
  app.get('/docs', async (request, reply) => {
    const { renderDocsPage, CONTENT_SECURITY_POLICY } = await import('./on-demand.js');
    return reply
      .header('content-type', 'text/html; charset=utf-8')
      .header('content-security-policy', CONTENT_SECURITY_POLICY)
      .send(renderDocsPage(getName(request), getBaseUrl(request), getExampleBucket(request)));
  });
}

/** Returns the base url of this peer's API, including the path prefix that it has on a shared HTTP server. */
const getBaseUrl = ({ headers, protocol, raw }: FastifyRequest): string =>
  `${protocol}://${headers.host ?? 'localhost'}${(raw as { baseUrl?: string }).baseUrl ?? ''}`;

const renderGreeting = (name: string, url: string): string => `\
This is Rumeur, a peer-to-peer gossip database; this peer is called ${name}.
Open the console in a browser at ${url}/
Over HTTP, for example: curl ${url}/status; the API reference is at ${url}/docs
Clients connect with Socket.IO: ${formatConnectCall(url)}; for example: node cli.js --url ${url} status
Other peers list ${url.replace(/(?<=[^/])\/rumeur$/, '')} in their config.
`;
