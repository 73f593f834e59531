import type { FastifyInstance } from 'fastify';
import { methodsAt, pathOf, PATHS } from './routes.js';

const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];

/**
 * Answers `OPTIONS` with `Allow` (RFC 9110, section 9.3.7), and adds `app.listMethods` for the status 405.
 * `OPTIONS /` is the default health check of HAProxy.
 *
 * Call it before any route is added, and before the CORS plugin, which answers only preflight requests.
 */
export function addMethodDiscovery(app: FastifyInstance): void {
  /** The routes outside the table of operations. */
  const routes: { readonly url: string; readonly method: string }[] = [];
  app.addHook('onRoute', ({ url, method }) => {
    const isOperation = PATHS.some((path) => path.url === url && path.method === method);
    if (url !== '*' && !isOperation) routes.push({ url, method: String(method) });
  });
  app.decorate('listMethods', (path: string): string[] => {
    const matching = routes.filter(({ url }) =>
      url.endsWith('*') ? path.startsWith(url.slice(0, -1)) : url === path,
    );
    const found = path === '*' ? METHODS : [...methodsAt(path), ...matching.map(({ method }) => method)];
    const methods = METHODS.filter((method) => found.includes(method === 'HEAD' ? 'GET' : method));
    return methods.length === 0 ? [] : [...methods, 'OPTIONS'];
  });
  app.addHook('onRequest', (request, reply, done) => {
    if (request.method !== 'OPTIONS' || request.headers['access-control-request-method'] !== undefined)
      return done();
    const methods = app.listMethods(pathOf(request));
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
