import type { IncomingMessage } from 'node:http';

const ABSOLUTE_FORM = /^https?:\/\/([^/?#]*)\/?(.*)$/is;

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
  const [, authority, rest] = url.startsWith('/') ? [] : (ABSOLUTE_FORM.exec(url) ?? []);
  if (authority !== undefined) {
    request.url = `/${rest}`;
    setHost(request, authority);
  } else if (request.httpVersion === '1.0' && request.headers.host === undefined) {
    setHost(request, 'localhost');
  }
}

function setHost({ headers, rawHeaders }: IncomingMessage, host: string): void {
  headers.host = host;
  const at = rawHeaders.findIndex((name, i) => i % 2 === 0 && name.toLowerCase() === 'host');
  if (at < 0) rawHeaders.push('Host', host);
  else rawHeaders[at + 1] = host;
}

/** Returns whether a request is an unauthenticated health check from a load balancer or an orchestrator. */
export function isAnonymousProbe({ method = '', url = '', headers }: IncomingMessage): boolean {
  if (headers.authorization !== undefined || headers.cookie !== undefined || headers.upgrade !== undefined) {
    return false;
  }
  return /^(?:(?:GET|HEAD|OPTIONS) \/(?:livez|readyz)(?:\?[a-z&]*)?|OPTIONS [/*])$/.test(`${method} ${url}`);
}
