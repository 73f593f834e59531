import { invalidArgument, type RumeurError } from './errors.ts';

export const MAX_PORT = 65_535;

/** Where an address came from: `peers` in the config, a DNS answer, an `addPeer` call, or another peer. */
export type AddressSource = 'config' | 'dns' | 'added' | 'gossip';

/**
 * The Socket.IO path at which every peer accepts clients. A peer with its own port also accepts them at
 * Socket.IO's default path. A peer that shares an HTTP server leaves the default path to the application.
 */
export const CLIENTS_PATH = '/rumeur/socket.io/';

/** For the empty `url` of an embedded peer. */
export const NO_PORT_HINT = 'an embedded peer has an address only with a port: open it with port: 0';

/**
 * The maximum length of a peer URL. It allows 253 characters for a DNS name, plus the scheme, brackets and
 * port.
 */
const MAX_URL_LENGTH = 300;
/** Captures the optional scheme and the authority. Only slashes may follow. */
const URL_PATTERN = /^(?:([a-z][a-z0-9+.-]*):\/\/)?([^/]+)\/*$/i;
/**
 * Characters that `URL` silently drops or rewrites. They are rejected, because two URL parsers could read
 * such an address differently.
 */
const UNSAFE_CHARACTERS = /[\s\\\p{Cc}]/u;

/**
 * Returns the canonical URL of a peer: `http://host:port` or `https://host:port`, in lower case, with an
 * explicit port and no trailing slash. A canonical URL is returned unchanged.
 *
 * @param input a URL, `host:port`, or the port of a peer on this machine (a number or digits). Without a
 *   scheme, the port is required and the scheme is http. With a scheme, the port defaults to 80 or 443.
 * @throws RumeurError `ARGUMENT_INVALID` for anything else: a path, query, fragment, user name or other
 *   scheme
 */
export function parsePeerUrl(input: string | number): string {
  const httpPort = 80;
  const httpsPort = 443;
  const text = String(input).trim();
  if (text === '0') throw createAddressError(text, 'no valid port', NO_PORT_HINT);
  if (typeof input === 'number' || /^\d+$/.test(text)) return `http://127.0.0.1:${parsePort(text, text)}`;
  // This check comes first, because the other errors quote the text.
  if (text.includes('@')) throw createAddressError(hideCredentials(text), 'a user name or password');
  if (text.length > MAX_URL_LENGTH) {
    const shownLength = 40;
    throw createAddressError(`${text.slice(0, shownLength)}...`, `more than ${MAX_URL_LENGTH} characters`);
  }
  if (UNSAFE_CHARACTERS.test(text)) {
    throw createAddressError(text, 'white space, a control character or a backslash');
  }
  if (text.includes('?') || text.includes('#')) throw createAddressError(text, 'a query or fragment');
  const [, schemeText, authority] = URL_PATTERN.exec(text) ?? [];
  if (text === '') throw createAddressError(text, 'no characters', NO_PORT_HINT);
  if (authority === undefined) throw createAddressError(text, 'an unexpected slash (a path is not allowed)');
  const scheme = schemeText?.toLowerCase();
  if (scheme !== undefined && scheme !== 'http' && scheme !== 'https') {
    throw createAddressError(text, `the unsupported scheme ${scheme}://`);
  }

  if (!authority.startsWith('[') && authority.split(':').length > 2) {
    throw createAddressError(text, 'more than one colon', 'put an IPv6 address in brackets: [::1]:3001');
  }
  // The port follows the last colon, unless that colon is inside the brackets of an IPv6 address.
  const portText = /:([^:\]]*)$/.exec(authority)?.[1];
  if (portText === undefined && scheme === undefined) {
    throw createAddressError(text, 'no port', `add a port, for example ${authority}:3001`);
  }
  const defaultPort = scheme === 'https' ? httpsPort : httpPort;
  const port = portText === undefined ? defaultPort : parsePort(text, portText);
  const url = `${scheme ?? 'http'}://${authority}`;
  if (!URL.canParse(url)) throw createAddressError(text, 'no valid host name or IP address');
  const hostname = new URL(url).hostname;
  return `${scheme ?? 'http'}://${hostname}:${port}`;
}

/** Hides the text between the scheme and the last `@` of an address, which need not be a valid URL. */
export const hideCredentials = (address: string): string =>
  address.replace(/^([\w+.-]+:\/\/)?.*@/s, '$1***@');

function parsePort(text: string, digits: string): number {
  const port = /^\d{1,9}$/.test(digits) ? Number(digits) : 0;
  if (port < 1 || port > MAX_PORT) {
    throw createAddressError(text, 'no valid port', 'the port must be an integer from 1 to 65535');
  }
  return port;
}

/** Creates the error for an invalid address. Hides the text after `#`, which may be an invitation secret. */
function createAddressError(
  text: string,
  problem: string,
  hint = 'use http://host:port, host:port, or only the port of a peer on this machine',
): RumeurError {
  const shown = JSON.stringify(text.replace(/#.+/s, '#...'));
  return invalidArgument(`${shown} is not a valid peer address: it has ${problem}`, hint);
}
