import { isIPv4, isIPv6 } from 'node:net';

/** A request with more header fields than this is refused. */
export const MAX_HEADERS = 100;

export interface OriginCheckOptions {
  /** The host that the peer listens on. */
  host: string;
  /** The URL scheme of the web pages that the peer itself serves. Default `http`. */
  scheme?: 'http' | 'https';
  /** The URL at which other peers reach this peer. */
  advertise?: string | undefined;
  /** Additional host names. Ports are ignored. */
  allowedHosts?: readonly string[];
  /** Whether to accept any host name. Default false. */
  isAnyHost?: boolean;
  /**
   * Additional origins, as `scheme://host[:port]`. An invalid entry, such as `null` or `*`, matches nothing.
   */
  allowedOrigins?: readonly string[];
}

export type RequestCheckResult =
  | { ok: true }
  | {
      ok: false;
      reason: string;
      hint: string;
      /** The check that failed, if it is not that of the headers or the host. A client gets it in `details`. */
      check?: 'origin' | 'tls';
      /** Plain text for a person who has opened the address in a browser. It replaces the JSON body. */
      page?: string;
    };

/** Checks the raw headers of a request, given as alternating names and values. */
export type OriginCheck = (rawHeaders: readonly string[]) => RequestCheckResult;

const OK: RequestCheckResult = { ok: true };
const NO_HOST = 'the Host header is missing, duplicated or malformed';
const HEADER_HINT =
  'browsers and HTTP clients send this header exactly once; check any proxy between the client and the peer';
const ALLOW_HOST_HINT =
  "connect using localhost or the peer's IP address, or add the host name to allowedHosts or to the advertise setting in the peer's config";
const ALLOW_ORIGIN_HINT =
  "to let this web page use the peer, add its origin to allowedOrigins in the peer's config";

/**
 * Creates a check that stops a third-party website from using a visitor's browser to reach a peer on the
 * visitor's machine or network. The check relies on headers that a web page cannot forge. The `Host` header
 * reveals DNS rebinding, and the `Origin` header reveals cross-site requests. Browsers omit `Origin` from
 * plain GET requests, so the check uses `Sec-Fetch-Site` for those.
 */
export function createOriginCheck(options: OriginCheckOptions): OriginCheck {
  const {
    scheme = 'http',
    advertise = '',
    isAnyHost = false,
    allowedHosts = [],
    allowedOrigins = [],
  } = options;
  const configuredHosts = [options.host, ...getUrlHosts(advertise), ...allowedHosts];
  const hosts = new Set(configuredHosts.map(parseHostName));
  const configuredOrigins = [advertise, ...allowedOrigins].map(stripTrailingSlash);
  const origins = new Set(configuredOrigins.map(canonicalOrigin));
  const isAllowedHost = (name: string): boolean => {
    if (isAnyHost) return true;
    // DNS rebinding needs a name that the attacker controls.
    if (isLoopbackName(name) || isAddress(name)) return true;
    return hosts.has(name);
  };
  // Cache the last accepted host, because clients send the same one in each request.
  let lastHost: string | undefined;
  return (rawHeaders) => {
    const headerCount = rawHeaders.length / 2;
    if (headerCount > MAX_HEADERS) {
      return reject(`more than ${MAX_HEADERS} header fields`, 'send fewer header fields');
    }
    const [host, ...otherHosts] = getHeaderValues(rawHeaders, 'host');
    if (host === undefined || otherHosts.length > 0) return reject(NO_HOST, HEADER_HINT);
    if (host !== lastHost) {
      const name = parseHostName(host);
      if (name === undefined) return reject(NO_HOST, HEADER_HINT);
      if (!isAllowedHost(name)) return reject(`the host name ${name} is not allowed`, ALLOW_HOST_HINT);
      lastHost = host;
    }
    const isAllowed = (text: string): boolean => {
      const origin = canonicalOrigin(text);
      if (origin === undefined) return false;
      const ownOrigin = canonicalOrigin(`${scheme}://${host}`);
      return origin === ownOrigin || origins.has(origin);
    };
    const [origin, ...otherOrigins] = getHeaderValues(rawHeaders, 'origin');
    if (otherOrigins.length > 0) return reject('the Origin header is duplicated', HEADER_HINT);
    if (origin !== undefined) {
      return isAllowed(origin) ? OK : rejectOrigin(`the origin ${quote(origin)} is not allowed`);
    }
    return isForeign(rawHeaders, isAllowed)
      ? rejectOrigin('it comes from a web page with a different origin')
      : OK;
  };
}

/**
 * Returns whether a request without an `Origin` header comes from another site. Following a link from another
 * site is harmless, so such navigations return false.
 */
function isForeign(rawHeaders: readonly string[], isAllowed: (origin: string) => boolean): boolean {
  const sites = getHeaderValues(rawHeaders, 'sec-fetch-site');
  if (sites.every((site) => site === 'same-origin' || site === 'none')) return false;
  const isLink =
    getHeaderValues(rawHeaders, 'sec-fetch-mode').join() === 'navigate' &&
    getHeaderValues(rawHeaders, 'sec-fetch-dest').join() === 'document';
  if (isLink) return false;
  // Fall back to the `Referer` header. Requests from a `<script>` tag have no `Origin` header, even if the
  // page belongs to an allowed origin.
  const referer = getHeaderValues(rawHeaders, 'referer').join();
  if (!URL.canParse(referer)) return true;
  return !isAllowed(new URL(referer).origin);
}

function getHeaderValues(rawHeaders: readonly string[], name: string): string[] {
  const values: string[] = [];
  for (let i = 0; i + 1 < rawHeaders.length; i += 2) {
    const field = rawHeaders[i] ?? '';
    // Comparing the lengths first avoids most conversions to lower case.
    if (field.length !== name.length) continue;
    if (field.toLowerCase() === name) values.push(rawHeaders[i + 1] ?? '');
  }
  return values;
}

const BRACKETED_ADDRESS = String.raw`\[([0-9a-f:.]+)\]`;
const PLAIN_NAME = '([a-z0-9._-]+)';
const OPTIONAL_PORT = String.raw`(?::\d{1,5})?`;
/** Captures either the IPv6 address or the name in a `Host` header. */
const HOST = new RegExp(`^(?:${BRACKETED_ADDRESS}|${PLAIN_NAME})${OPTIONAL_PORT}$`);
/** Matches `scheme://authority`, without credentials or a path. */
const ORIGIN = /^[a-z][a-z0-9+.-]*:\/\/[^/\\?#@\s]+$/i;

/**
 * Extracts the host name from `host[:port]`, in lower case and without brackets or a trailing dot. Returns
 * `undefined` if the input is malformed.
 */
function parseHostName(host: string): string | undefined {
  const text = host.toLowerCase();
  const [, bracketed, plain] = HOST.exec(text) ?? [];
  if (bracketed !== undefined) return isIPv6(bracketed) ? bracketed : undefined;
  const name = plain?.replace(/\.$/, '');
  return name === '' ? undefined : name;
}

const getUrlHosts = (url: string): string[] => (URL.canParse(url) ? [new URL(url).hostname] : []);

const stripTrailingSlash = (url: string): string => url.replace(/\/$/, '');

const isLoopbackName = (name: string): boolean => name === 'localhost' || name.endsWith('.localhost');

const isAddress = (name: string): boolean => isIPv4(name) || isIPv6(name);

/**
 * Normalises an origin to `scheme://host[:port]`, in lower case and without a default port. Returns
 * `undefined` for any text that is not such an origin, including "null".
 */
function canonicalOrigin(text: string): string | undefined {
  if (!ORIGIN.test(text)) return undefined;
  // `URL` computes no origin for other schemes, such as those of browser extensions.
  if (!/^https?:/i.test(text)) return text.toLowerCase();
  return URL.canParse(text) ? new URL(text).origin : undefined;
}

const quote = (text: string): string => JSON.stringify(text.slice(0, 100));

const reject = (reason: string, hint: string): RequestCheckResult => ({ ok: false, reason, hint });
const rejectOrigin = (reason: string): RequestCheckResult => ({
  ok: false,
  reason,
  hint: ALLOW_ORIGIN_HINT,
  check: 'origin',
});
