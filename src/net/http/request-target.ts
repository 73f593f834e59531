import type { IncomingMessage } from 'node:http';

/** Captures the authority of an absolute URL, and what follows the slash after it. */
const ABSOLUTE_FORM = /^https?:\/\/(?<authority>[^/?#]*)\/?(?<rest>.*)$/is;
/** Matches `/livez` and `/readyz`, with optional flags in the query. */
const PROBE_TARGET = /^\/(?:livez|readyz)(?:\?[a-z&]*)?$/;
const PROBE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);

/**
 * Normalises the target and the `Host` header of a request before the origin check and routing.
 *
 * - Forward proxies send an absolute URL as the target. It is reduced to its path, and its authority replaces
 *   `Host` (RFC 9112, section 3.2.2).
 * - An HTTP/1.0 request without `Host`, such as an HAProxy health check, gets the host `localhost`. This does
 *   not weaken the protection against DNS rebinding, because browsers always send `Host`.
 */
export function normalizeTarget(request: IncomingMessage): void {
  const { url = '' } = request;
  const absolute = url.startsWith('/') ? null : ABSOLUTE_FORM.exec(url);
  if (absolute) {
    const { authority = '', rest = '' } = absolute.groups ?? {};
    request.url = `/${rest}`;
    setHost(request, authority);
  } else if (request.httpVersion === '1.0' && request.headers.host === undefined) {
    setHost(request, 'localhost');
  }
}

function setHost({ headers, rawHeaders }: IncomingMessage, host: string): void {
  headers.host = host;
  // Names and values alternate.
  const isName = (index: number): boolean => index % 2 === 0;
  const at = rawHeaders.findIndex((text, index) => isName(index) && text.toLowerCase() === 'host');
  if (at < 0) rawHeaders.push('Host', host);
  else rawHeaders[at + 1] = host;
}

/** Returns whether a request is an unauthenticated health check from a load balancer or an orchestrator. */
export function isAnonymousProbe({ method = '', url = '', headers }: IncomingMessage): boolean {
  const hasCredentials = headers.authorization !== undefined || headers.cookie !== undefined;
  if (hasCredentials) return false;
  if (headers.upgrade !== undefined) return false;
  if (url === '/' || url === '*') return method === 'OPTIONS';
  return PROBE_METHODS.has(method) && PROBE_TARGET.test(url);
}
