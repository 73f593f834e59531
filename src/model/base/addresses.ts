import { RumeurError } from './errors.js';

/**
 * The Socket.IO path for clients that works at every peer. A peer with its own port also serves Socket.IO's
 * default path. On a shared server the default path belongs to the application.
 */
export const CLIENTS_PATH = '/rumeur/socket.io/';

/** A DNS name has at most 253 characters; with scheme, brackets and port this is plenty. */
const MAX_URL_LENGTH = 300;
const SHAPE = /^(?:([a-z][a-z0-9+.-]*):\/\/)?([^/]+)\/*$/i;
/** The URL class silently drops or rewrites these, so that two readers could see two different addresses. */
const UNSAFE = /[\s\\\p{Cc}]/u;
const FORMS = 'write http://host:port, host:port, or just the port of a peer on this machine';

/**
 * The canonical URL of a peer, `http://host:port` or `https://host:port`: lower case, port always written,
 * no slash at the end. The canonical form of a canonical URL is itself.
 *
 * @param input a URL, `host:port`, or the port of a peer on this machine (a number or its digits). Without
 * a scheme the port is required and the scheme is http; with one it defaults to 80 or 443.
 * @throws RumeurError `ARGUMENT_INVALID` on anything else: paths, queries, fragments, user names, other schemes.
 */
export function parsePeerUrl(input: string | number): string {
  const text = typeof input === 'number' ? String(input) : input.trim();
  if (typeof input === 'number' || /^\d+$/.test(text)) return `http://127.0.0.1:${parsePort(text, text)}`;
  if (text.length > MAX_URL_LENGTH)
    throw invalid(`${text.slice(0, 40)}...`, `longer than ${MAX_URL_LENGTH} characters`);
  if (UNSAFE.test(text)) throw invalid(text, 'white space, a control character or a backslash in it');
  if (text.includes('?') || text.includes('#')) throw invalid(text, 'a query or fragment');
  if (text.includes('@')) throw invalid(text, 'a user name or password');
  const parts = SHAPE.exec(text);
  const authority = parts?.[2];
  if (authority === undefined) throw invalid(text, text === '' ? 'nothing in it' : 'a path or no host');
  const scheme = parts?.[1]?.toLowerCase();
  if (scheme !== undefined && scheme !== 'http' && scheme !== 'https') {
    throw invalid(text, `the scheme ${scheme}://, which peers do not speak`);
  }
  return canonicalize(text, scheme, authority);
}

/** Whether this is what `parsePeerUrl` makes of it. */
export function isCanonicalUrl(url: string): boolean {
  try {
    return parsePeerUrl(url) === url;
  } catch {
    return false;
  }
}

function canonicalize(text: string, scheme: 'http' | 'https' | undefined, authority: string): string {
  if (!authority.startsWith('[') && authority.split(':').length > 2) {
    throw invalid(text, 'more than one colon', 'an IPv6 address goes in brackets: [::1]:3001');
  }
  const written = /:([^:\]]*)$/.exec(authority)?.[1];
  if (written === undefined && scheme === undefined)
    throw invalid(text, 'no port', `for example ${authority}:3001`);
  const port = written === undefined ? (scheme === 'https' ? 443 : 80) : parsePort(text, written);
  const url = `${scheme ?? 'http'}://${authority}`;
  if (!URL.canParse(url)) throw invalid(text, 'no valid host name or IP address');
  return `${scheme ?? 'http'}://${new URL(url).hostname}:${port}`;
}

function parsePort(text: string, digits: string): number {
  const port = /^\d{1,9}$/.test(digits) ? Number(digits) : 0;
  if (port < 1 || port > 65_535) {
    throw invalid(text, 'no valid port', 'a port is a whole number from 1 to 65535');
  }
  return port;
}

/** What follows a `#` is not repeated: in an invitation it is the secret. */
const invalid = (text: string, what: string, hint: string = FORMS): RumeurError =>
  new RumeurError(
    'ARGUMENT_INVALID',
    `${JSON.stringify(text.replace(/#.+/s, '#...'))} is no address of a peer: it has ${what}`,
    {
      hint,
    },
  );

/** Three names of this machine: who asks for one of them may mean a peer that is known by another. */
const LOCAL_HOSTS: ReadonlySet<string> = new Set(['localhost', '127.0.0.1', '[::1]']);

/** Whether two canonical urls lead to the same port, as far as can be told without a network. */
export function isSameAddress(a: string, b: string): boolean {
  if (a === b) return true;
  const [one, other] = [new URL(a), new URL(b)];
  const isHere = LOCAL_HOSTS.has(one.hostname) && LOCAL_HOSTS.has(other.hostname);
  return isHere && one.protocol === other.protocol && one.port === other.port;
}

const LOOPBACK = /^(?:localhost|127(?:\.\d{1,3}){3}|::1)$/i;

/** Whether what listens on `host` can be reached from this machine only. */
export const isLoopbackHost = (host: string): boolean => LOOPBACK.test(host);

/** Whether what listens on `host` does so on every address of this machine. */
export const isWildcardHost = (host: string): boolean => host === '0.0.0.0' || host === '::';

/** A host name or IP address, IPv6 without brackets, as one gives it to `listen`. */
export function isHost(host: string): boolean {
  if (!/^[^\s\p{Cc}/\\@?#%[\]]{1,253}$/u.test(host)) return false;
  return URL.canParse(`http://${host.includes(':') ? `[${host}]` : host}`);
}

/** A web origin exactly as browsers send it: scheme and host, the port only where it is not the usual one. */
export const isWebOrigin = (text: string): boolean => URL.canParse(text) && new URL(text).origin === text;

/** What is wrong with a peer's address, `undefined` when nothing is. */
export function findUrlProblem(input: string): string | undefined {
  try {
    parsePeerUrl(input);
    return undefined;
  } catch (thrown) {
    if (!(thrown instanceof RumeurError)) throw thrown;
    return thrown.hint === undefined ? thrown.message : `${thrown.message} (${thrown.hint})`;
  }
}
