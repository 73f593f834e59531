import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import proxyAddress from '@fastify/proxy-addr';
import { isLoopbackHost } from '../model/base/addresses.js';
import type { Config } from '../config/config.js';
import type { Fence } from '../net/http/connection-filter.js';
import { createGuard, type Guard, type Verdict } from '../net/http/origin-check.js';
import { isAnonymousProbe } from '../net/http/request-target.js';
import type { Credentials } from './credentials.js';
import { byFirstByte } from './tls-sniff.js';
import { Manners } from './ip-rate-limiter.js';
import type { SecureContext } from 'node:tls';
import { allowsUnauthenticated } from '../config/security-mode.js';

/** Where a request comes from, as far as that can be believed. */
export interface Visitor {
  /** That of its connection or, behind a named proxy, what that tells. It proves nothing, and grants nothing. */
  readonly address: string;
  /** What the client has used. */
  readonly scheme: 'http' | 'https';
}

/** Who has last sent something over a connection. He may show his token only later. */
interface User {
  readonly isAnonymous: boolean;
}

const plainly = (address = '?'): string => address.replace(/^::ffff:/i, '');

/** The port of a secure peer, before anybody has shown who he is: TLS, proxies, the guard, and what an address may cost. */
export class Perimeter implements Fence {
  readonly manners: Manners;
  readonly #credentials: Credentials;
  readonly #allowsUnauthenticated: boolean;
  /** Connections on which a request has come. */
  readonly #used = new WeakSet<Socket>();
  readonly #isProxy: (address: string, hop: number) => boolean;
  readonly #guards: Readonly<Record<Visitor['scheme'], Guard>>;
  readonly #users = new WeakMap<Socket, User>();

  constructor(config: Config, credentials: Credentials) {
    this.manners = new Manners(config.limits);
    this.#credentials = credentials;
    this.#allowsUnauthenticated = allowsUnauthenticated(config);
    this.#isProxy = proxyAddress.compile([...config.trustedProxies]);
    // No browser takes our certificate for a name that was re-bound to us.
    this.#guards = {
      http: createGuard(config),
      https: createGuard({ ...config, scheme: 'https', isAnyHost: true }),
    };
  }

  visitorOf(request: IncomingMessage): Visitor {
    const { socket, headers } = request;
    this.#used.add(socket);
    const address = plainly(socket.remoteAddress);
    const scheme = 'encrypted' in socket ? 'https' : 'http';
    if (!this.#isProxy(address, 0)) return { address, scheme };
    // The last that no named proxy has: what stands before it the client may have written.
    const told = plainly(proxyAddress(request, this.#isProxy));
    const proto = String(headers['x-forwarded-proto'] ?? scheme)
      .split(',')
      .at(-1)
      ?.trim();
    return {
      address: isIP(told) ? told : address,
      scheme: proto === 'https' || proto === 'wss' ? 'https' : 'http',
    };
  }

  judge(request: IncomingMessage): Verdict {
    const { address, scheme } = this.visitorOf(request);
    const isFromHere = isLoopbackHost(address) || address === plainly(request.socket.localAddress);
    return scheme === 'https' || isFromHere || this.#allowsUnauthenticated || isAnonymousProbe(request)
      ? this.#guards[scheme](request.rawHeaders)
      : IN_THE_CLEAR;
  }

  usedBy(socket: Socket, user: User): void {
    this.#users.set(socket, user);
  }

  isKnown(socket: Socket): boolean {
    const user = this.#users.get(socket);
    return user !== undefined && (this.#allowsUnauthenticated || !user.isAnonymous);
  }

  wasted(request: IncomingMessage): void {
    this.manners.failed(this.visitorOf(request).address);
  }

  receive(plain: Socket, speak: (socket: Socket) => void): boolean {
    const address = plainly(plain.remoteAddress);
    const isCounted = !this.#isProxy(address, 0);
    const waitMs = isCounted ? this.manners.came(address) : 0;
    if (waitMs === undefined) return false;
    let spoken: Socket | undefined;
    const context = (): SecureContext => {
      // TLS in which nothing is asked has cost as much as a wrong proof.
      plain.once(
        'close',
        () => isCounted && !(spoken && this.#used.has(spoken)) && this.manners.failed(address),
      );
      return this.#credentials.context;
    };
    const begin = (): void => byFirstByte(plain, context, (socket) => speak((spoken = socket)));
    const timer =
      waitMs > 0
        ? setTimeout(() => (this.manners.isShut(address) ? plain.destroy() : begin()), waitMs)
        : undefined;
    plain.once('close', () => {
      clearTimeout(timer);
      if (isCounted) this.manners.left(address);
    });
    if (!timer) begin();
    return true;
  }
}

const IN_THE_CLEAR: Verdict = {
  ok: false,
  reason: 'it comes from another machine, and is not encrypted',
  hint: 'use https://, at the same port; a proxy has to be named in "trustedProxies", and to send X-Forwarded-Proto and X-Forwarded-For',
};
