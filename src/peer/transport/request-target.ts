import type { IncomingMessage } from 'node:http';

const ABSOLUTE_FORM = /^https?:\/\/([^/?#]*)\/?(.*)$/is;
const NON_ASCII = /[\x80-\xff]/;

/**
 * Rewrites the target and the `Host` field of a request to the form that the guard and the routes expect.
 *
 * - An absolute target, as forward proxies send it, becomes a path. Its authority replaces `Host`
 *   (RFC 9112, section 3.2.2).
 * - Bytes outside ASCII are percent-encoded. Node.js reads them as Latin-1, which would name another key.
 * - An HTTP/1.0 request without `Host`, such as a health check of HAProxy, gets `localhost`. Every browser
 *   sends `Host`, so the guard's protection against DNS rebinding still holds.
 */
export function normalizeTarget(request: IncomingMessage): void {
  let { url = '' } = request;
  const [, authority, rest] = url.startsWith('/') ? [] : (ABSOLUTE_FORM.exec(url) ?? []);
  if (authority !== undefined) {
    url = `/${rest}`;
    setHost(request, authority);
  } else if (request.httpVersion === '1.0' && request.headers.host === undefined)
    setHost(request, 'localhost');
  request.url = NON_ASCII.test(url) ? url.replace(new RegExp(NON_ASCII, 'g'), encodeByte) : url;
}

const encodeByte = (byte: string): string => `%${byte.charCodeAt(0).toString(16)}`;

function setHost({ headers, rawHeaders }: IncomingMessage, host: string): void {
  headers.host = host;
  const at = rawHeaders.findIndex((name, i) => i % 2 === 0 && name.toLowerCase() === 'host');
  if (at < 0) rawHeaders.push('Host', host);
  else rawHeaders[at + 1] = host;
}

/** Returns whether a request is a health check of a load balancer or an orchestrator, without credentials. */
export function isAnonymousProbe({ method = '', url = '', headers }: IncomingMessage): boolean {
  if (headers.authorization !== undefined || headers.cookie !== undefined || headers.upgrade !== undefined)
    return false;
  return /^(?:(?:GET|HEAD|OPTIONS) \/(?:livez|readyz)(?:\?[a-z&]*)?|OPTIONS [/*])$/.test(`${method} ${url}`);
}
