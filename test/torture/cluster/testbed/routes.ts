/**
 * Redirects the connections of this process to proxies, as a NAT rule would. Peers and clients use their real
 * addresses, so faults also affect the addresses that they discover. A peer process preloads this module.
 */
import { Socket, type TcpNetConnectOpts } from 'node:net';

/** Outgoing connections never bind this loopback address, so the port of a stopped peer stays free. */
export const PEER_HOST = '127.0.0.41';
export const PROXY_HOST = '127.0.0.1';
export const ROUTES_VARIABLE = 'CLUSTER_TEST_ROUTES';

/** The port of a proxy for the port of each peer. */
export type ProxyRoutes = Record<number, number>;

let routes = JSON.parse(process.env[ROUTES_VARIABLE] ?? '{}') as ProxyRoutes;

export function setRoutes(newRoutes: ProxyRoutes): void {
  routes = newRoutes;
}

function redirect(options: TcpNetConnectOpts): TcpNetConnectOpts {
  const port = routes[options.port];
  // Only the proxies choose a local address.
  if (options.host !== PEER_HOST || port === undefined || options.localAddress) return options;
  return { ...options, host: PROXY_HOST, port };
}

const connect = Reflect.get(Socket.prototype, 'connect') as (...args: unknown[]) => Socket;
Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
  // `net.connect` passes its arguments in one array.
  const list: unknown[] = Array.isArray(args[0]) ? args[0] : args;
  list[0] = redirect(list[0] as TcpNetConnectOpts);
  return connect.apply(this, args);
};
