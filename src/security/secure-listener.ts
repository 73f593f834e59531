import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import proxyAddress from '@fastify/proxy-addr';
import { isLoopbackHost } from '../model/base/address-checks.ts';
import type { Config } from '../config/config.ts';
import { unmapIPv4 } from '../model/base/host-formats.ts';
import type { ConnectionFilter } from '../net/http/connection-filter.ts';
import { createOriginCheck, type OriginCheck, type RequestCheckResult } from '../net/http/origin-check.ts';
import { isAnonymousProbe } from '../net/http/request-target.ts';
import type { Credentials } from './credentials.ts';
import { sniffTls } from './inbound-tls.ts';
import { IpRateLimiter } from './ip-rate-limiter.ts';
import type { SecureContext } from 'node:tls';
import { allowsUnauthenticated } from '../config/security-mode.ts';

/** The source of a request, taking trusted proxies into account. */
export interface RequestSource {
  /**
   * The client's IP address, taken from the connection or reported by a trusted proxy. The address alone
   * never grants access.
   */
  readonly address: string;
  /** The scheme that the client used. */
  readonly scheme: 'http' | 'https';
}

/** The caller that last used a connection. An anonymous caller may present a token later. */
interface ConnectionUser {
  readonly isAnonymous: boolean;
}

/** The position of the socket's own remote address in a chain of proxies. */
const NEAREST_HOP = 0;

const normalizeAddress = (address = '?'): string => unmapIPv4(address);

/**
 * Protects the port of a secure peer before clients authenticate. It detects TLS, determines the client's
 * address behind trusted proxies, checks the request's origin and rate-limits each IP address.
 */
export class SecureListener implements ConnectionFilter {
  readonly rateLimiter: IpRateLimiter;
  readonly #credentials: Credentials;
  readonly #allowsUnauthenticated: boolean;
  /** The connections that have carried a request. */
  readonly #used = new WeakSet<Socket>();
  readonly #isProxy: (address: string, hop: number) => boolean;
  readonly #originChecks: Readonly<Record<RequestSource['scheme'], OriginCheck>>;
  readonly #users = new WeakMap<Socket, ConnectionUser>();

  constructor(config: Config, credentials: Credentials) {
    this.rateLimiter = new IpRateLimiter(config.limits);
    this.#credentials = credentials;
    this.#allowsUnauthenticated = allowsUnauthenticated(config);
    this.#isProxy = proxyAddress.compile([...config.trustedProxies]);
    // Skip the host check for HTTPS. DNS rebinding cannot work there, because the browser would reject the
    // peer's certificate for the attacker's host name.
    this.#originChecks = {
      http: createOriginCheck(config),
      https: createOriginCheck({ ...config, scheme: 'https', isAnyHost: true }),
    };
  }

  resolveSource(request: IncomingMessage): RequestSource {
    const { socket, headers } = request;
    this.#used.add(socket);
    const address = normalizeAddress(socket.remoteAddress);
    const scheme = 'encrypted' in socket ? 'https' : 'http';
    if (!this.#isProxy(address, NEAREST_HOP)) return { address, scheme };
    // Use the last forwarded address that is not a trusted proxy. The client could have forged the earlier
    // entries.
    const forwarded = normalizeAddress(proxyAddress(request, this.#isProxy));
    const forwardedProtos = String(headers['x-forwarded-proto'] ?? scheme).split(',');
    const proto = forwardedProtos.at(-1)?.trim();
    return {
      address: isIP(forwarded) ? forwarded : address,
      scheme: proto === 'https' || proto === 'wss' ? 'https' : 'http',
    };
  }

  checkRequest(request: IncomingMessage): RequestCheckResult {
    const { address, scheme } = this.resolveSource(request);
    if (scheme === 'http' && !this.#allowsPlaintext(request, address)) return this.#rejectPlaintext(request);
    const checkOrigin = this.#originChecks[scheme];
    return checkOrigin(request.rawHeaders);
  }

  /** A redirect would loop behind a proxy that terminates TLS and is not listed in `trustedProxies`. */
  #rejectPlaintext({ method, headers, rawHeaders }: IncomingMessage): RequestCheckResult {
    const isPageRequest = method === 'GET' && headers.accept?.includes('text/html') === true;
    if (!isPageRequest) return PLAINTEXT_REJECTED;
    const isHostAllowed = this.#originChecks.http(rawHeaders).ok;
    const address = isHostAllowed ? `https://${headers.host}/` : 'the same address with https://';
    const page = `This peer needs HTTPS. Open ${address}\n\nIf you did, a proxy is in between: ${PROXY_HINT}.\n`;
    return { ...PLAINTEXT_REJECTED, page };
  }

  #allowsPlaintext(request: IncomingMessage, address: string): boolean {
    if (this.#allowsUnauthenticated) return true;
    const isLocal = isLoopbackHost(address) || address === normalizeAddress(request.socket.localAddress);
    // Local traffic does not cross a network, and a probe carries no credentials.
    return isLocal || isAnonymousProbe(request);
  }

  setUser(socket: Socket, user: ConnectionUser): void {
    this.#users.set(socket, user);
  }

  isAuthenticated(socket: Socket): boolean {
    const user = this.#users.get(socket);
    if (user === undefined) return false;
    return this.#allowsUnauthenticated || !user.isAnonymous;
  }

  recordRejected(request: IncomingMessage): void {
    this.rateLimiter.recordFailure(this.resolveSource(request).address);
  }

  accept(plain: Socket, onReady: (socket: Socket) => void): boolean {
    const address = normalizeAddress(plain.remoteAddress);
    const isCounted = !this.#isProxy(address, NEAREST_HOP);
    const waitMs = isCounted ? this.rateLimiter.admit(address) : 0;
    if (waitMs === undefined) return false;
    // Requests arrive on the TLS socket that wraps `plain`. It stays unset if the TLS handshake fails.
    let requestSocket: Socket | undefined;
    const startTls = (): SecureContext => {
      // If the client sends no request after starting TLS, record a failure. The wasted handshake costs
      // as much as a failed authentication.
      plain.once('close', () => {
        const wasUsed = requestSocket !== undefined && this.#used.has(requestSocket);
        if (isCounted && !wasUsed) this.rateLimiter.recordFailure(address);
      });
      return this.#credentials.context;
    };
    const begin = (): void => {
      sniffTls(plain, startTls, (socket) => {
        requestSocket = socket;
        onReady(socket);
      });
    };
    const beginUnlessBlocked = (): void => {
      if (this.rateLimiter.isBlocked(address)) plain.destroy();
      else begin();
    };
    const mustWait = waitMs > 0;
    const timer = mustWait ? setTimeout(beginUnlessBlocked, waitMs) : undefined;
    plain.once('close', () => {
      clearTimeout(timer);
      if (isCounted) this.rateLimiter.release(address);
    });
    if (!mustWait) begin();
    return true;
  }
}

const PROXY_HINT =
  'it must be listed in "trustedProxies" and must send X-Forwarded-Proto and X-Forwarded-For';

const PLAINTEXT_REJECTED = {
  ok: false,
  check: 'tls',
  reason: 'it comes from another machine and is not encrypted',
  hint: `use https:// on the same port. If there is a proxy, ${PROXY_HINT}`,
} as const satisfies RequestCheckResult;
