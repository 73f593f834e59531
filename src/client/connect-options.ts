/** The options that both forms of `connect` take, and their validation. */
import { parsePeerUrl } from '../contract/client-handshake.ts';
import { checkString } from '../contract/key-value-validation.ts';
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import { MAX_TIMER_MS } from '../contract/limits.ts';
import { DEFAULT_TIMEOUT_MS } from './client-limits.ts';
import type { CacheRule } from '../contract/types/cache.ts';
import { parseCacheRules } from './cache/cache-rules.ts';

const TLS_FIELDS = ['ca', 'cert', 'key', 'agent'];
/** Matches an unencrypted URL of this machine. */
const LOOPBACK = /^http:\/\/(localhost|127(\.\d+){3}|\[::1\]):/;

/** Returns a current token, usually a JWT from the application's server. */
export type TokenFunction = () => string | Promise<string>;

/** The options of `connect`. */
export interface ConnectOptions {
  /**
   * A token from `createToken` or a JWT, for a secure peer. The client sends it only if the connection uses TLS
   * or the peer is on the same machine.
   *
   * The client calls a function when it connects, and again before each JWT expires. Calls, streams and
   * ephemeral keys then continue. All JWTs of one client must have the same subject.
   */
  readonly token?: string | TokenFunction | undefined;
  /** TLS settings, in Node.js only. A browser uses its own trusted certificates. */
  readonly tls?: TlsOptions | undefined;
  /**
   * The time limit for each step of connecting and for each call, with all its waits and retries, in milliseconds. Default
   * 10,000. A call's own `timeoutMs` option is added to it. There is no limit for a reply whose duration grows with
   * the amount of data, as with `clear` and `verify`.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether `connect` retries for `timeoutMs` while no peer is running. Default: true. If false, it makes one
   * attempt. A refusal, such as a wrong token, always fails at once.
   */
  readonly waitForReady?: boolean | undefined;
  /**
   * Whether a call rejects at once with `PEER_UNREACHABLE` while the client has no connection, as a cache needs.
   * Default: false, so a call waits for `timeoutMs`. In both cases the client reconnects, and open streams resume.
   */
  readonly failFast?: boolean | undefined;
  /**
   * The keys whose `get`, `entry` and `has` are served from this process's memory, such as `[{ prefix: 'page:' }]`.
   * Default: none. The client reads its own writes at once, and those of others shortly afterwards. Opening fails
   * with `FORBIDDEN`, `BUCKET_UNKNOWN` or `UNSUPPORTED_BY_POLICY` if a rule cannot work. See docs/guides/caching.md.
   */
  readonly cache?: readonly CacheRule[] | undefined;
  /**
   * Receives the problems that fail no call. The code is `SESSION_BEHIND` if no peer has had the client's writes
   * for `timeoutMs`, so that the client continues without them. It is `PRECONDITION_FAILED` if the ephemeral key
   * in `details.key` was lost during a disconnection, and `UNAUTHENTICATED` if the `token` function failed
   * to refresh a token. It is `LIMIT_REACHED` if a session token has no room for a write. It also receives the error
   * that stops a cache or a view, and `NOT_LEADER` while a lock request waits for a leader. Default: `console.warn`.
   */
  readonly onWarning?: ((error: RumeurError) => void) | undefined;
}

/**
 * Certificates for verifying a secure peer, and for authenticating the client to a proxy. All values are in
 * PEM format.
 */
export interface TlsOptions {
  /** The peer's certificate (`rumeur <config> fingerprint --pem`) or its CA. Default: the CAs of Node.js. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined;
  /** A client certificate. */
  readonly cert?: string | Uint8Array | undefined;
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array | undefined;
  /** An `https.Agent` that verifies the peer instead of `ca`. `trustFingerprint` from `rumeur/tls` sets it. */
  readonly agent?: object | undefined;
}

/**
 * Returns the time limit.
 * @param others the names of further valid options, for the hint
 * @throws `ARGUMENT_INVALID`
 */
export function checkOptions(
  {
    token,
    tls,
    timeoutMs = DEFAULT_TIMEOUT_MS,
    waitForReady = true,
    failFast = false,
    cache,
    onWarning,
    ...unknown
  }: ConnectOptions,
  others = '',
): number {
  const unknownTlsField = Object.keys(tls ?? {}).find((field) => !TLS_FIELDS.includes(field));
  const name = Object.keys(unknown)[0] ?? unknownTlsField;
  if (name !== undefined) {
    throw invalidArgument(
      `unknown option "${name}"`,
      `valid options: ${others}token, tls, timeoutMs, waitForReady, failFast, cache, onWarning`,
    );
  }
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > MAX_TIMER_MS) {
    throw invalidArgument('option "timeoutMs" must be a positive integer', 'specify it in milliseconds');
  }
  if (typeof waitForReady !== 'boolean') {
    throw invalidArgument('option "waitForReady" must be a boolean', 'the default is true');
  }
  if (typeof failFast !== 'boolean') {
    throw invalidArgument('option "failFast" must be a boolean', 'the default is false');
  }
  if (onWarning !== undefined && typeof onWarning !== 'function') {
    throw invalidArgument('option "onWarning" must be a function', 'it receives a RumeurError');
  }
  if (token !== undefined && typeof token !== 'function') checkString(token, 'a token');
  parseCacheRules(cache);
  return timeoutMs;
}

export function resolveUrl(address: string, { token, tls }: ConnectOptions): string {
  checkString(address, 'the URL of a peer');
  // Strip a trailing `/rumeur`. A peer on a shared HTTP server serves its console and API under that path, so
  // users often include it in the URL.
  // The lookbehind leaves `http://rumeur` unchanged, where `rumeur` is the host.
  const withoutPath = address.replace(/(?<=[^/])\/rumeur\/?$/, '');
  const url = parsePeerUrl(withoutPath);
  const tokenLeavesMachine = token !== undefined && !LOOPBACK.test(url);
  const needsTls = tls !== undefined || tokenLeavesMachine;
  if (!needsTls || url.startsWith('https:')) return url;
  if (!address.includes('://')) return url.replace('http:', 'https:');
  throw invalidArgument(
    `${url} is not encrypted, but the "token" or "tls" option was given`,
    'use https:// on the same port',
  );
}
