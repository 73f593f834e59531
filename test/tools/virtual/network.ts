/**
 * Connects the sockets and servers of node:net in memory. Only their native handles are replaced, so the rest of
 * node:net, node:tls and node:http runs unchanged. No connection reaches the real network.
 */
import dns from 'node:dns';
import { statSync } from 'node:fs';
import { type AddressInfo, isIP, isIPv6, Server, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { type Clock, currentOwner, ROOT, Scope } from './clock.ts';
import { Endpoint, LATENCY_MS, toStatus } from './endpoint.ts';
import { type AnyFunction, findSymbol, type Patches } from './patches.ts';

const FIRST_SERVER_PORT = 20_000;
const FIRST_CLIENT_PORT = 40_000;
const CLIENT_PORTS = 25_000;
const LOOPBACK = '127.0.0.1';
const WILDCARDS = ['0.0.0.0', '::'];

interface ServerHandle {
  close(): void;
  onconnection?(status: number, handle: object): void;
}

interface Listener {
  readonly handle: ServerHandle;
  readonly scope: Scope;
  /** An IP address and a port, or the identity of a Unix socket. */
  readonly address: string;
  readonly port?: number;
}

interface ConnectRequest {
  oncomplete?(status: number, handle: unknown, request: object, readable: true, writable: true): void;
}

type WithHandle<T, Handle = object> = T & { _handle: Handle | null };

const toAddressInfo = (address: string, port: number): AddressInfo => ({
  address,
  family: isIPv6(address) ? 'IPv6' : 'IPv4',
  port,
});

/** Whether a server that is bound to `bound` gets the connections to `address`. */
const covers = (bound: string, address: string): boolean =>
  bound === address || bound === '::' || (bound === '0.0.0.0' && !isIPv6(address));

/** A Unix socket is a file, which can be renamed, unless its name is abstract. */
function identifyPath(path: string): string | undefined {
  if (path.startsWith('\0')) return path;
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats && `${stats.dev}:${stats.ino}`;
}

export class Network {
  readonly #clock: Clock;
  readonly #listeners = new Set<Listener>();
  readonly #endpoints = new Set<Endpoint>();
  #nextServerPort = FIRST_SERVER_PORT;
  #dials = 0;

  constructor(patches: Patches, clock: Clock) {
    this.#clock = clock;
    this.#replaceListen(patches);
    this.#replaceConnect(patches);
    replaceLookups(patches);
  }

  /** Closes what the tests have left open, such as the idle connections of `fetch`. */
  closeAll(): void {
    for (const { handle } of this.#listeners) handle.close();
    for (const endpoint of this.#endpoints) endpoint.socket?.destroy();
  }

  #replaceListen(patches: Patches): void {
    const listen = (
      server: WithHandle<Server, ServerHandle>,
      setUp: () => void,
      [address, port]: [string | null, number],
    ): void => {
      const isPath = port < 0;
      if (!isPath) server._handle = this.#createServerHandle(address ?? '::', port);
      // A Unix socket is really bound, because the lock of a data directory relies on its file.
      setUp();
      if (isPath && server._handle) this.#register(server._handle, identifyPath(address ?? '') ?? '');
    };
    patches.replace(
      Server.prototype,
      '_listen2',
      (setUp) =>
        function (this: WithHandle<Server, ServerHandle>, ...args: [string | null, number]) {
          listen(this, () => void setUp.apply(this, args), args);
        },
    );
  }

  #createServerHandle(address: string, requestedPort: number): ServerHandle {
    const isTaken = (port: number): boolean =>
      this.#listeners
        .values()
        .some(
          (other) =>
            other.port === port && (covers(other.address, address) || covers(address, other.address)),
        );
    let port = requestedPort;
    while (requestedPort === 0 && (port === 0 || isTaken(port))) port = this.#nextServerPort++;
    const handle = {
      listen: (): number => {
        if (isTaken(port)) return toStatus('EADDRINUSE');
        this.#register(handle, address, port);
        return 0;
      },
      getsockname: (out: object): void => void Object.assign(out, toAddressInfo(address, port)),
      close: (): void => undefined,
      ref: (): void => undefined,
      unref: (): void => undefined,
    };
    return handle;
  }

  #register(handle: ServerHandle, address: string, port?: number): void {
    const listener = { handle, scope: new Scope(), address, ...(port !== undefined && { port }) };
    const closeHandle = handle.close.bind(handle);
    const close = (): void => {
      this.#listeners.delete(listener);
      listener.scope.owner?.closers.delete(close);
      closeHandle();
    };
    handle.close = close;
    this.#listeners.add(listener);
    listener.scope.owner?.closers.add(close);
  }

  #replaceConnect(patches: Patches): void {
    const setHandle = findSymbol(Socket.prototype, 'kReinitializeHandle');
    const createHandle = (): object => this.#createClientHandle();
    // Node.js passes a real handle for each further address of a name.
    const withOwnHandle = (original: AnyFunction): AnyFunction =>
      function (this: Socket, handle?: ServerHandle & { _parent?: object }) {
        const isTls = handle?._parent !== undefined;
        if (!isTls) handle?.close();
        original.call(this, isTls ? handle : createHandle());
      };
    patches.replace(Socket.prototype, setHandle, withOwnHandle);
    patches.replace(
      Socket.prototype,
      'connect',
      (connect) =>
        function (this: WithHandle<Socket>, ...args: unknown[]): unknown {
          if (!this._handle) (Reflect.get(this, setHandle) as AnyFunction).call(this);
          return connect.apply(this, args);
        },
    );
    patches.replace(
      Socket.prototype,
      'resetAndDestroy',
      () => Reflect.get(Socket.prototype, '_reset') as AnyFunction,
    );
    patches.replace(
      TLSSocket.prototype,
      '_wrapHandle',
      (wrapHandle) =>
        function (this: TLSSocket, plain: Socket | null, given?: ServerHandle, ...rest: unknown[]): unknown {
          if (!plain) given?.close();
          const handle = Object.assign((plain && given) ?? createHandle(), { tlsSocket: this });
          return wrapHandle.call(this, plain, handle, ...rest);
        },
    );
  }

  #createEndpoint(): Endpoint {
    const closers = currentOwner.getStore()?.closers;
    const close = (): void => endpoint.close();
    const endpoint = new Endpoint(this.#clock, () => {
      this.#endpoints.delete(endpoint);
      closers?.delete(close);
    });
    this.#endpoints.add(endpoint);
    closers?.add(close);
    return endpoint;
  }

  #createClientHandle(): object {
    const client = this.#createEndpoint();
    const bind = (address: string, port = 0): number => {
      client.local = toAddressInfo(address, port);
      return 0;
    };
    const connect = (request: ConnectRequest, address: string, port?: number): number => {
      const complete = (status: number): void => {
        if (!client.isClosed) request.oncomplete?.(status, client.socket?._handle, request, true, true);
      };
      const arrive = (): void => {
        const status =
          port === undefined ? this.#dialPath(client, address) : this.#dial(client, address, port);
        this.#clock.schedule(LATENCY_MS, () => complete(status), client.scope);
      };
      // A path can name a descriptor that the caller closes next.
      if (port === undefined) arrive();
      else this.#clock.schedule(LATENCY_MS, arrive, ROOT);
      return 0;
    };
    return Object.assign(client.handle, { bind, bind6: bind, connect, connect6: connect });
  }

  #dialPath(client: Endpoint, path: string): number {
    const identity = identifyPath(path);
    if (identity === undefined) return toStatus('ENOENT');
    const listener = this.#listeners.values().find(({ address }) => address === identity);
    return listener ? this.#accept(listener, client) : toStatus('ECONNREFUSED');
  }

  #dial(client: Endpoint, host: string, port: number): number {
    const address = WILDCARDS.includes(host) ? LOOPBACK : host;
    const listener = this.#listeners
      .values()
      .find((one) => one.port === port && covers(one.address, address));
    if (!listener || client.isClosed) return toStatus('ECONNREFUSED');
    const source = client.local?.address ?? (address.startsWith('127.') ? LOOPBACK : address);
    // eslint-disable-next-line typescript/prefer-nullish-coalescing -- Node.js treats an empty value as absent.
    const sourcePort = client.local?.port || FIRST_CLIENT_PORT + (this.#dials++ % CLIENT_PORTS);
    client.local = toAddressInfo(source, sourcePort);
    client.remote = toAddressInfo(address, port);
    return this.#accept(listener, client);
  }

  #accept(listener: Listener, client: Endpoint): number {
    const accepted = listener.scope.runInAsyncScope(() => this.#createEndpoint());
    // A server on every IPv6 address sees an IPv4 client under a mapped address.
    const isMapped = listener.address === '::' && client.remote?.family === 'IPv4';
    const show = (info?: AddressInfo): AddressInfo | undefined =>
      info && isMapped ? toAddressInfo(`::ffff:${info.address}`, info.port) : info;
    accepted.local = show(client.remote);
    accepted.remote = show(client.local);
    accepted.join(client);
    const announce = (): void => {
      if (this.#listeners.has(listener)) listener.handle.onconnection?.(0, accepted.handle);
      else accepted.close('reset');
    };
    this.#clock.schedule(0, announce, listener.scope);
    return 0;
  }
}

function createLookupError(hostname: string): Error {
  const details = { code: 'ENOTFOUND', syscall: 'getaddrinfo', hostname };
  return Object.assign(new Error(`getaddrinfo ENOTFOUND ${hostname}`), details);
}

/** `localhost` is the only name. */
function replaceLookups(patches: Patches): void {
  patches.replace(dns, 'lookup', () => (host: string, ...rest: unknown[]) => {
    const done = rest.at(-1) as AnyFunction;
    const address = host === 'localhost' ? LOOPBACK : host;
    const family = isIP(address);
    if (family === 0) process.nextTick(done, createLookupError(host));
    else if ((rest[0] as dns.LookupOptions).all) process.nextTick(done, null, [{ address, family }]);
    else process.nextTick(done, null, address, family);
  });
  for (const name of ['resolve4', 'resolve6', 'resolveSrv']) {
    patches.replace(
      dns.promises.Resolver.prototype,
      name,
      () => (host: string) => Promise.reject(createLookupError(host)),
    );
  }
}
