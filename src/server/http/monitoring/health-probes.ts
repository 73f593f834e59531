import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Health } from '../../../contract/types/health.js';
import { canReadCluster } from '../../../services/auth/allow-all.js';
import type { Services } from '../../../services/dispatcher.js';

/** The health checks that each probe runs. */
const PROBES: Readonly<Record<string, readonly (keyof Health)[]>> = {
  livez: ['replica'],
  readyz: ['store', 'sync'],
};

/**
 * Adds the Kubernetes-style probes `/livez` and `/readyz`. They return 200 or 503. With `?verbose`, they
 * print one line per check.
 *
 * When writes would fail, `/readyz` only prints a warning, while `/readyz?writes` fails. The reason is that a
 * bucket without a leader affects all peers at once. If `/readyz` failed, an orchestrator would take every
 * peer out of service, and reads would stop too.
 */
export function addProbes(app: FastifyInstance, service: Services): void {
  for (const [name, checks] of Object.entries(PROBES)) {
    app.get(`/${name}`, (request, reply) => sendProbe(name, checks, service.status.health(), request, reply));
  }
}

function sendProbe(
  name: string,
  always: readonly (keyof Health)[],
  health: Health,
  request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const isReadiness = name === 'readyz';
  const needsWrites = isReadiness && 'writes' in (request.query as object);
  const checks = needsWrites ? [...always, 'writes' as const] : always;
  const warning = isReadiness && !needsWrites ? health.writes : undefined;
  const isHealthy = checks.every((check) => health[check] === undefined);
  const isVerbose = !isHealthy || warning !== undefined || 'verbose' in (request.query as object);
  const showsReasons = canReadCluster(request.server.getAuthContext(request));
  const lines = checks.map((check) => {
    const problem = health[check];
    return problem === undefined
      ? `[+]${check} ok`
      : `[-]${check} failed: ${showsReasons ? problem : 'reason withheld'}`;
  });
  if (warning !== undefined) {
    lines.push(`[!]writes would fail: ${showsReasons ? warning : 'reason withheld'}`);
  }
  const text = isVerbose ? [...lines, `${name} check ${isHealthy ? 'passed' : 'failed'}`].join('\n') : 'ok';
  return reply
    .code(isHealthy ? 200 : 503)
    .header('cache-control', 'no-store')
    .header('content-type', 'text/plain; charset=utf-8')
    .send(`${text}\n`);
}
