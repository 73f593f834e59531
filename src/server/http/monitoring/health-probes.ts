import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { formatWriteError } from '../../../contract/types/health.ts';
import { HTTP_STATUS } from '../../../model/base/http-status.ts';
import { listWriteErrors } from '../../../reporting/snapshot/list-write-errors.ts';
import type { StatusSnapshot } from '../../../reporting/snapshot/status-snapshot.ts';
import { canReadCluster } from '../../../services/auth/allow-all.ts';
import type { Services } from '../../../services/dispatcher.ts';

type Check = 'replica' | 'store' | 'sync' | 'writes';

/** The health checks that each probe runs. */
const PROBES: Readonly<Record<string, readonly Check[]>> = {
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
export function addHealthProbes(app: FastifyInstance, services: Services): void {
  for (const [name, checks] of Object.entries(PROBES)) {
    app.get(`/${name}`, (request, reply) =>
      sendProbe(name, checks, services.status.snapshot(), request, reply),
    );
  }
}

function sendProbe(
  name: string,
  baseChecks: readonly Check[],
  snapshot: StatusSnapshot,
  request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const query = request.query as object;
  const isReadiness = name === 'readyz';
  const [writeError] = isReadiness ? listWriteErrors(snapshot).values() : [];
  const health = { ...snapshot.readiness, writes: writeError && formatWriteError(writeError) };
  const requiresWrites = isReadiness && 'writes' in query;
  const checks = [...baseChecks];
  if (requiresWrites) checks.push('writes');
  const warning = requiresWrites ? undefined : health.writes;
  const isHealthy = checks.every((check) => health[check] === undefined);
  const showsReasons = canReadCluster(request.server.getAuthContext(request));
  const redact = (reason: string): string => (showsReasons ? reason : 'reason withheld');
  const lines = checks.map((check) => {
    const problem = health[check];
    return problem === undefined ? `[+]${check} ok` : `[-]${check} failed: ${redact(problem)}`;
  });
  if (warning !== undefined) lines.push(`[!]writes would fail: ${redact(warning)}`);
  const verdict = isHealthy ? 'passed' : 'failed';
  lines.push(`${name} check ${verdict}`);

  const hasProblem = !isHealthy || warning !== undefined;
  const isVerbose = hasProblem || 'verbose' in query;
  const text = isVerbose ? lines.join('\n') : 'ok';
  const status = isHealthy ? HTTP_STATUS.ok : HTTP_STATUS.serviceUnavailable;
  return reply
    .code(status)
    .header('cache-control', 'no-store')
    .header('content-type', 'text/plain; charset=utf-8')
    .send(`${text}\n`);
}
