import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import proxyAddress from '@fastify/proxy-addr';
import { isLoopbackHost } from '../model/base/addresses.js';
import type { Config } from '../config/config.js';
import type { ConnectionFilter } from '../net/http/connection-filter.js';
import { createOriginCheck, type OriginCheck, type RequestCheckResult } from '../net/http/origin-check.js';
import { isAnonymousProbe } from '../net/http/request-target.js';
import type { Credentials } from './credentials.js';
import { sniffTls } from './inbound-tls.js';
import { IpRateLimiter } from './ip-rate-limiter.js';
import type { SecureContext } from 'node:tls';
import { allowsUnauthenticated } from '../config/security-mode.js';

/** Where a request comes from, as far as that can be believed. */
export interface RequestSource {
  /** That of its connection or, behind a named proxy, what that tells. It proves nothing, and grants nothing. */
  readonly address: string;
  /** What the client has used. */
  readonly scheme: 'http' | 'https';
}

/** Who has last sent something over a connection. He may show his token only later. */
interface ConnectionUser {
  readonly isAnonymous: boolean;
}

const normalizeAddress = (address = '?'): string => address.replace(/^::ffff:/i, '');

/**
 * Protects the port of a secure peer before authentication. It detects TLS, resolves trusted proxies, checks
 * the origin and limits the rate of each address.
 */
export class SecureListener implements ConnectionFilter {
  readonly rateLimiter: IpRateLimiter;
  readonly #credentials: Credentials;
  readonly #allowsUnauthenticated: boolean;
  /** Connections on which a request has come. */
  readonly #used = new WeakSet<Socket>();
  readonly #isProxy: (address: string, hop: number) => boolean;
  readonly #originChecks: Readonly<Record<RequestSource['scheme'], OriginCheck>>;
  readonly #users = new WeakMap<Socket, ConnectionUser>();

  constructor(config: Config, credentials: Credentials) {
    this.rateLimiter = new IpRateLimiter(config.limits);
    this.#credentials = credentials;
    this.#allowsUnauthenticated = allowsUnauthenticated(config);
    this.#isProxy = proxyAddress.compile([...config.trustedProxies]);
    // No browser takes our certificate for a name that was re-bound to us.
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
    if (!this.#isProxy(address, 0)) return { address, scheme };
    // The last that no named proxy has: what stands before it the client may have written.
    const forwarded = normalizeAddress(proxyAddress(request, this.#isProxy));
    const proto = String(headers['x-forwarded-proto'] ?? scheme)
      .split(',')
      .at(-1)
      ?.trim();
    return {
      address: isIP(forwarded) ? forwarded : address,
      scheme: proto === 'https' || proto === 'wss' ? 'https' : 'http',
    };
  }

  checkRequest(request: IncomingMessage): RequestCheckResult {
    const { address, scheme } = this.resolveSource(request);
    const isLocal = isLoopbackHost(address) || address === normalizeAddress(request.socket.localAddress);
    return scheme === 'https' || isLocal || this.#allowsUnauthenticated || isAnonymousProbe(request)
      ? this.#originChecks[scheme](request.rawHeaders)
      : PLAINTEXT_REJECTED;
  }

  setUser(socket: Socket, user: ConnectionUser): void {
    this.#users.set(socket, user);
  }

  isAuthenticated(socket: Socket): boolean {
    const user = this.#users.get(socket);
    return user !== undefined && (this.#allowsUnauthenticated || !user.isAnonymous);
  }

  recordRejected(request: IncomingMessage): void {
    this.rateLimiter.recordFailure(this.resolveSource(request).address);
  }

  accept(plain: Socket, onReady: (socket: Socket) => void): boolean {
    const address = normalizeAddress(plain.remoteAddress);
    const isCounted = !this.#isProxy(address, 0);
    const waitMs = isCounted ? this.rateLimiter.admit(address) : 0;
    if (waitMs === undefined) return false;
    let ready: Socket | undefined;
    const context = (): SecureContext => {
      // TLS in which nothing is asked has cost as much as a wrong proof.
      plain.once(
        'close',
        () => isCounted && !(ready && this.#used.has(ready)) && this.rateLimiter.recordFailure(address),
      );
      return this.#credentials.context;
    };
    const begin = (): void => sniffTls(plain, context, (socket) => onReady((ready = socket)));
    const timer =
      waitMs > 0
        ? setTimeout(() => (this.rateLimiter.isBlocked(address) ? plain.destroy() : begin()), waitMs)
        : undefined;
    plain.once('close', () => {
      clearTimeout(timer);
      if (isCounted) this.rateLimiter.release(address);
    });
    if (!timer) begin();
    return true;
  }
}

const PLAINTEXT_REJECTED: RequestCheckResult = {
  ok: false,
  reason: 'it comes from another machine, and is not encrypted',
  hint: 'use https://, at the same port; a proxy has to be named in "trustedProxies", and to send X-Forwarded-Proto and X-Forwarded-For',
};
