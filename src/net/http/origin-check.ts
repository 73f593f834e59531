import { isIPv4, isIPv6 } from 'node:net';

/** A request with more header fields than this is refused. */
export const MAX_HEADERS = 100;

export interface OriginCheckOptions {
  /** The host we listen on. */
  host: string;
  /** Of our own pages. Default `http`. */
  scheme?: 'http' | 'https';
  /** The URL under which others reach us. */
  advertise?: string | undefined;
  /** Further host names; ports are ignored. */
  allowedHosts?: readonly string[];
  /** Whether any name will do. Default: no. */
  isAnyHost?: boolean;
  /** Further origins, `scheme://host[:port]`. An entry that is none, as `null` or `*`, matches nothing. */
  allowedOrigins?: readonly string[];
}

export type RequestCheckResult = { ok: true } | { ok: false; reason: string; hint: string };

/**
 * Checks the raw header fields of a request: name, value, name, value. The docs call this check "the guard".
 */
export type OriginCheck = (rawHeaders: readonly string[]) => RequestCheckResult;

const OK: RequestCheckResult = { ok: true };
const NO_HOST = 'the Host header is missing, duplicate or malformed';
const HEADER_HINT = 'every browser and HTTP client sends one by itself; check what is in between';
const ALLOW_HOST_HINT =
  "name the peer by localhost or its IP address, or add the name to allowedHosts in the peer's config, or to its advertise";
const ALLOW_ORIGIN_HINT =
  "add the page's origin to allowedOrigins in the peer's config if it may use this peer";

/**
 * Keeps web pages of others away from a peer on the visitor's machine or network. A browser tells the truth
 * in `Host`, which stops names that were re-bound to our address, and in `Origin`, which stops foreign pages.
 * It leaves `Origin` out of plain GETs, but then says in `Sec-Fetch-Site` that the page is foreign.
 */
export function createOriginCheck(options: OriginCheckOptions): OriginCheck {
  const hosts = new Set(
    [options.host, ...getUrlHosts(options.advertise), ...(options.allowedHosts ?? [])].map((host) =>
      parseHostName(host),
    ),
  );
  const origins = new Set(
    [options.advertise ?? '', ...(options.allowedOrigins ?? [])].map((origin) =>
      canonicalOrigin(origin.replace(/\/$/, '')),
    ),
  );
  // Clients name the same one in each request.
  let lastHost: string | undefined;
  return (rawHeaders) => {
    if (rawHeaders.length > 2 * MAX_HEADERS)
      return reject(`more than ${MAX_HEADERS} header fields`, 'send fewer');
    const [host, ...otherHosts] = getHeaderValues(rawHeaders, 'host');
    if (host === undefined || otherHosts.length > 0) return reject(NO_HOST, HEADER_HINT);
    if (host !== lastHost) {
      const name = parseHostName(host);
      if (name === undefined) return reject(NO_HOST, HEADER_HINT);
      if (options.isAnyHost !== true && !isLoopbackName(name) && !isAddress(name) && !hosts.has(name))
        return reject(`the host name ${name} is not one of this peer`, ALLOW_HOST_HINT);
      lastHost = host;
    }
    const isAllowed = (text: string): boolean => {
      const origin = canonicalOrigin(text);
      return (
        origin !== undefined &&
        (origin === canonicalOrigin(`${options.scheme ?? 'http'}://${host}`) || origins.has(origin))
      );
    };
    const [origin, ...otherOrigins] = getHeaderValues(rawHeaders, 'origin');
    if (otherOrigins.length > 0) return reject('the Origin header is duplicate', HEADER_HINT);
    if (origin !== undefined) {
      return isAllowed(origin) ? OK : reject(`the origin ${quote(origin)} is not allowed`, ALLOW_ORIGIN_HINT);
    }
    return isForeign(rawHeaders, isAllowed)
      ? reject('it comes from a page of another origin', ALLOW_ORIGIN_HINT)
      : OK;
  };
}

/** Whether a browser says, without naming an origin, that a foreign page asks. Following a link here is no harm. */
function isForeign(rawHeaders: readonly string[], isAllowed: (origin: string) => boolean): boolean {
  const sites = getHeaderValues(rawHeaders, 'sec-fetch-site');
  if (sites.every((site) => site === 'same-origin' || site === 'none')) return false;
  const isLink =
    getHeaderValues(rawHeaders, 'sec-fetch-mode').join() === 'navigate' &&
    getHeaderValues(rawHeaders, 'sec-fetch-dest').join() === 'document';
  if (isLink) return false;
  // A script tag on a page of an allowed origin sends no Origin either.
  const referer = getHeaderValues(rawHeaders, 'referer').join();
  return !URL.canParse(referer) || !isAllowed(new URL(referer).origin);
}

function getHeaderValues(rawHeaders: readonly string[], name: string): string[] {
  const values: string[] = [];
  for (let i = 0; i + 1 < rawHeaders.length; i += 2) {
    const field = rawHeaders[i];
    if (field?.length === name.length && field.toLowerCase() === name) values.push(rawHeaders[i + 1] ?? '');
  }
  return values;
}

const HOST = /^(?:\[([0-9a-f:.]+)\]|([a-z0-9._-]+))(?::\d{1,5})?$/;

/** The name in `host[:port]`: lower case, no brackets, no dot at the end. Undefined if malformed. */
function parseHostName(host: string): string | undefined {
  const text = host.toLowerCase();
  const [, bracketed, plain] = HOST.exec(text) ?? [];
  const name =
    bracketed === undefined ? plain?.replace(/\.$/, '') : isIPv6(bracketed) ? bracketed : undefined;
  return name === '' ? undefined : name;
}

const getUrlHosts = (url: string | undefined): string[] =>
  url !== undefined && URL.canParse(url) ? [new URL(url).hostname] : [];

const isLoopbackName = (name: string): boolean => name === 'localhost' || name.endsWith('.localhost');

const isAddress = (name: string): boolean => isIPv4(name) || isIPv6(name);

/** `scheme://host[:port]` in lower case, without a default port. Undefined for anything else, `null` included. */
function canonicalOrigin(text: string): string | undefined {
  if (!/^[a-z][a-z0-9+.-]*:\/\/[^/\\?#@\s]+$/i.test(text)) return undefined;
  if (!/^https?:/i.test(text)) return text.toLowerCase();
  return URL.canParse(text) ? new URL(text).origin : undefined;
}

const quote = (text: string): string => JSON.stringify(text.slice(0, 100));

const reject = (reason: string, hint: string): RequestCheckResult => ({ ok: false, reason, hint });
