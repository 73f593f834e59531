import { Socket, type SocketConnectOpts } from 'node:net';
import { getAddressTimeout } from '../../plumbing/host-lookup.ts';

/** Reaches a distant host that has several addresses. The driver has no way to pass options to `connect`. */
export class PostgresSocket extends Socket {
  /** @param target a port, or the path of a Unix socket if there is no host */
  override connect(target: SocketConnectOpts | number | string, host?: unknown): this {
    if (typeof host !== 'string') return super.connect(target as string);
    return super.connect({ port: Number(target), host, ...getAddressTimeout() });
  }
}
