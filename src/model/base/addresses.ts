import { RumeurError } from './errors.js';

export const MAX_PORT = 65_535;

/** Where an address came from: `peers` in the config, a DNS answer, an `addPeer` call, or another peer. */
export type AddressSource = 'config' | 'dns' | 'added' | 'gossip';

/**
 * The Socket.IO path at which every peer accepts clients. A peer with its own port also accepts them at
 * Socket.IO's default path. A peer that shares an HTTP server leaves the default path to the application.
 */
export const CLIENTS_PATH = '/rumeur/socket.io/';

/**
 * The maximum length of a peer URL. It allows 253 characters for a DNS name, plus the scheme, brackets and
 * port.
 */
const MAX_URL_LENGTH = 300;
const URL_PATTERN = /^(?:([a-z][a-z0-9+.-]*):\/\/)?([^/]+)\/*$/i;
/**
 * Characters that `URL` silently drops or rewrites. They are rejected, because two URL parsers could read
 * such an address differently.
 */
const UNSAFE_CHARACTERS = /[\s\\\p{Cc}]/u;
const FORMAT_HINT = 'use http://host:port, host:port, or only the port of a peer on this machine';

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
  const text = typeof input === 'number' ? String(input) : input.trim();
  if (typeof input === 'number' || /^\d+$/.test(text)) return `http://127.0.0.1:${parsePort(text, text)}`;
  if (text.length > MAX_URL_LENGTH) {
    throw createAddressError(`${text.slice(0, 40)}...`, `more than ${MAX_URL_LENGTH} characters`);
  }
  if (UNSAFE_CHARACTERS.test(text)) {
    throw createAddressError(text, 'white space, a control character or a backslash');
  }
  if (text.includes('?') || text.includes('#')) throw createAddressError(text, 'a query or fragment');
  if (text.includes('@')) throw createAddressError(text, 'a user name or password');
  const parts = URL_PATTERN.exec(text);
  const authority = parts?.[2];
  if (authority === undefined) {
    throw createAddressError(
      text,
      text === '' ? 'no characters' : 'an unexpected slash (a path is not allowed)',
    );
  }
  const scheme = parts?.[1]?.toLowerCase();
  if (scheme !== undefined && scheme !== 'http' && scheme !== 'https') {
    throw createAddressError(text, `the unsupported scheme ${scheme}://`);
  }
  return canonicalize(text, scheme, authority);
}

function canonicalize(text: string, scheme: 'http' | 'https' | undefined, authority: string): string {
  if (!authority.startsWith('[') && authority.split(':').length > 2) {
    throw createAddressError(text, 'more than one colon', 'put an IPv6 address in brackets: [::1]:3001');
  }
  const portText = /:([^:\]]*)$/.exec(authority)?.[1];
  if (portText === undefined && scheme === undefined) {
    throw createAddressError(text, 'no port', `add a port, for example ${authority}:3001`);
  }
  const port = portText === undefined ? (scheme === 'https' ? 443 : 80) : parsePort(text, portText);
  const url = `${scheme ?? 'http'}://${authority}`;
  if (!URL.canParse(url)) throw createAddressError(text, 'no valid host name or IP address');
  return `${scheme ?? 'http'}://${new URL(url).hostname}:${port}`;
}

function parsePort(text: string, digits: string): number {
  const port = /^\d{1,9}$/.test(digits) ? Number(digits) : 0;
  if (port < 1 || port > MAX_PORT) {
    throw createAddressError(text, 'no valid port', 'the port must be an integer from 1 to 65535');
  }
  return port;
}

/** Creates the error for an invalid address. Hides the text after `#`, which may be an invitation secret. */
const createAddressError = (text: string, problem: string, hint: string = FORMAT_HINT): RumeurError =>
  new RumeurError(
    'ARGUMENT_INVALID',
    `${JSON.stringify(text.replace(/#.+/s, '#...'))} is not a valid peer address: it has ${problem}`,
    {
      hint,
    },
  );
