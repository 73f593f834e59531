/**
 * Checks peer URLs and host names. This module is separate from `addresses.ts`, so that the client of a
 * single peer does not load it.
 */
import { stripBrackets } from './host-formats.ts';
import { parsePeerUrl } from './addresses.ts';
import { RumeurError } from './errors.ts';

/** Whether `parsePeerUrl` returns this URL unchanged. */
export function isCanonicalUrl(url: string): boolean {
  try {
    return parsePeerUrl(url) === url;
  } catch {
    return false;
  }
}

/**
 * Host names that all mean this machine. For example, a user may type `localhost` for a peer that advertises
 * 127.0.0.1.
 */
const LOCAL_HOSTS: ReadonlySet<string> = new Set(['localhost', '127.0.0.1', '[::1]']);

/** Whether two canonical URLs point to the same host and port. Does not resolve host names. */
export function isSameAddress(a: string, b: string): boolean {
  if (a === b) return true;
  const urlA = new URL(a);
  const urlB = new URL(b);
  const areBothLocal = LOCAL_HOSTS.has(urlA.hostname) && LOCAL_HOSTS.has(urlB.hostname);
  return areBothLocal && urlA.protocol === urlB.protocol && urlA.port === urlB.port;
}

/** `localhost`, 127.0.0.0/8 or the IPv6 loopback address. */
const LOOPBACK = /^(?:localhost|127(?:\.\d{1,3}){3}|::1)$/i;

/** At most the 253 characters of a DNS name, without white space, control characters or URL delimiters. */
const HOST_CHARACTERS = /^[^\s\p{Cc}/\\@?#%[\]]{1,253}$/u;

/** Whether a server that listens on `host` is reachable only from this machine. */
export const isLoopbackHost = (host: string): boolean => LOOPBACK.test(host);

/** Whether a valid URL leads to the machine that dials it. */
export function isLoopbackUrl(url: string): boolean {
  const { hostname } = new URL(url);
  return isLoopbackHost(stripBrackets(hostname));
}

/**
 * Returns the address to print for the peer that a command has dialled. A peer that listens on all interfaces
 * reports a loopback address, which is wrong on any other machine.
 */
export function chooseShownUrl(reported: string, dialled: string): string {
  const isLocalOnly = isCanonicalUrl(reported) && isLoopbackUrl(reported);
  return isLocalOnly && !isLoopbackUrl(dialled) ? dialled : reported;
}

/** Whether a server that listens on `host` listens on every address of this machine. */
export const isWildcardHost = (host: string): boolean => host === '0.0.0.0' || host === '::';

/** Whether `host` is a host name or IP address that `listen` accepts. IPv6 addresses have no brackets. */
export function isHost(host: string): boolean {
  if (!HOST_CHARACTERS.test(host)) return false;
  const urlHost = host.includes(':') ? `[${host}]` : host;
  return URL.canParse(`http://${urlHost}`);
}

/** Whether `text` has the form of a browser's `Origin` header: scheme, host and any non-default port. */
export const isWebOrigin = (text: string): boolean => URL.canParse(text) && new URL(text).origin === text;

/** Returns why a peer address is invalid, or `undefined` if it is valid. */
export function findUrlProblem(input: string): string | undefined {
  try {
    parsePeerUrl(input);
    return undefined;
  } catch (thrown) {
    if (!(thrown instanceof RumeurError)) throw thrown;
    return thrown.hint === undefined ? thrown.message : `${thrown.message} (${thrown.hint})`;
  }
}

/** Whether a location is a URL instead of a path. A single letter before the colon is a Windows drive. */
export const isUrl = (location: string): boolean => /^[\w+.-]{2,}:\/\//.test(location);
