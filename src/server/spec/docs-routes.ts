import type { FastifyInstance, FastifyRequest } from 'fastify';
import { listVisibleBuckets, canReadCluster } from '../../services/auth/allow-all.ts';
import type { Services } from '../../services/dispatcher.ts';
import { sendJson } from '../http/response.ts';
import { type ExampleBucket, formatConnectCall } from './examples.ts';

/**
 * Adds the greeting at `/`, the OpenAPI and AsyncAPI descriptions, and the reference page at `/docs`.
 * @param name the name of this peer
 */
export function addDocsRoutes(app: FastifyInstance, services: Services, name: string): void {
  const getName = (request: FastifyRequest): string =>
    canReadCluster(app.getAuthContext(request)) ? name : '(withheld)';
  function getExampleBucket(request: FastifyRequest): ExampleBucket {
    return (policy) => {
      const buckets = listVisibleBuckets({ services, auth: app.getAuthContext(request) });
      const match = buckets.find(({ bucket }) => bucket.policy.name === policy);
      return match ? match.bucket.uniqueName : policy;
    };
  }
  app.get('/', (request, reply) => {
    const greeting = renderGreeting(getName(request), getBaseUrl(request));
    return reply.header('content-type', 'text/plain; charset=utf-8').send(greeting);
  });
  // Load these modules on demand, because they build many schemas and are rarely used.
  app.get('/openapi.json', async (request, reply) => {
    const { buildOpenApi } = await import('./openapi.ts');
    const description = buildOpenApi(getBaseUrl(request), getExampleBucket(request));
    return sendJson(reply, description);
  });
  app.get('/asyncapi.json', async (request, reply) => {
    const { buildAsyncApi } = await import('./asyncapi.ts');
    const description = buildAsyncApi(getBaseUrl(request), getExampleBucket(request));
    return sendJson(reply, description);
  });
  app.get('/docs', async (request, reply) => {
    const { renderDocsPage, CONTENT_SECURITY_POLICY } = await import('./reference-page/page.ts');
    const page = renderDocsPage(getName(request), getBaseUrl(request), getExampleBucket(request));
    return reply
      .header('content-type', 'text/html; charset=utf-8')
      .header('content-security-policy', CONTENT_SECURITY_POLICY)
      .send(page);
  });
}

/** Returns the base url of this peer's API, including the path prefix that it has on a shared HTTP server. */
function getBaseUrl({ headers, protocol, raw }: FastifyRequest): string {
  const { host = 'localhost' } = headers;
  const { baseUrl: pathPrefix = '' } = raw as { baseUrl?: string };
  return `${protocol}://${host}${pathPrefix}`;
}

/** Removes the path `/rumeur`, but not the host name in `http://rumeur`. */
function stripAttachedPrefix(url: string): string {
  if (url.endsWith('//rumeur')) return url;
  return url.replace(/\/rumeur$/, '');
}

const renderGreeting = (name: string, url: string): string => `\
This is Rumeur, a peer-to-peer gossip database; this peer is called ${name}.
Open the console in a browser at ${url}/
Over HTTP, for example: curl ${url}/status; the API reference is at ${url}/docs
Clients connect with Socket.IO: ${formatConnectCall(url)}; for example: node cli.js --url ${url} status
Other peers list ${stripAttachedPrefix(url)} in their config.
`;
