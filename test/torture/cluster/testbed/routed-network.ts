import { findFreePorts } from '../../../tools/ports.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { PEER_HOST, PROXY_HOST, type ProxyRoutes, setRoutes } from './routes.ts';

/** The host of the test process, which runs the clients and the embedded or shared peer. */
export const APPLICATION_HOST = 0;
/** Each peer gets a host that no earlier peer has used. */
export const MAX_HOSTS = 10;
/** One further host runs the short-lived peers of all deploys, one at a time. */
export const POD_HOST = MAX_HOSTS;

interface Route {
  readonly from: number;
  readonly to: number;
  readonly proxy: Proxy;
}

/** Numbered hosts, with a proxy from each host to each other host. */
export class RoutedNetwork {
  readonly #routes: Route[] = [];
  #ports: number[] = [];

  async open(): Promise<void> {
    this.#ports = await findFreePorts(POD_HOST + 1, 0, PEER_HOST);
    for (const from of this.#ports.keys()) {
      for (const [to, port] of this.#ports.entries()) {
        if (from === to) continue;
        const proxy = await Proxy.to(port, { host: PEER_HOST, localAddress: PROXY_HOST, noDelay: true });
        this.#routes.push({ from, to, proxy });
      }
    }
    setRoutes(this.getRoutes(APPLICATION_HOST));
  }

  getPort(host: number): number {
    return this.#ports[host] as number;
  }

  getRoutes(host: number): ProxyRoutes {
    const outgoing = this.#routes.filter(({ from }) => from === host);
    return Object.fromEntries(outgoing.map(({ to, proxy }) => [this.getPort(to), proxy.port]));
  }

  /** Returns the proxies through which a host dials all others. */
  listOutgoing(host: number): Proxy[] {
    return this.#routes.filter(({ from }) => from === host).map(({ proxy }) => proxy);
  }

  /** Returns the proxies between these hosts and all others. */
  listCrossings(side: readonly number[]): Proxy[] {
    const crossing = this.#routes.filter(({ from, to }) => side.includes(from) !== side.includes(to));
    return crossing.map(({ proxy }) => proxy);
  }

  /** Like `listCrossings`, but without the proxies of the application. */
  listPeerCrossings(side: readonly number[]): Proxy[] {
    const spared = this.listCrossings([APPLICATION_HOST]);
    return this.listCrossings(side).filter((proxy) => !spared.includes(proxy));
  }

  /** Returns the proxies between two hosts. */
  listBetween(first: number, second: number): Proxy[] {
    const ofSecond = this.listCrossings([second]);
    return this.listCrossings([first]).filter((proxy) => ofSecond.includes(proxy));
  }

  async close(): Promise<void> {
    // The next seed may get one of these ports.
    setRoutes({});
    await Promise.all(this.#routes.map(({ proxy }) => proxy.close()));
  }
}
