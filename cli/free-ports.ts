import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { toRumeurError } from '../src/model/base/errors.ts';
import { listenError } from '../src/net/http/listen-error.ts';
import { MAX_PORT } from '../src/model/base/addresses.ts';
import { getErrorCode } from '../src/storage/disk-errors.ts';

/**
 * Keeps the OS from choosing a port for another process before its peer listens. The server closes this
 * connection first, which leaves its port in TIME_WAIT, for a minute on Linux. A server that names the port
 * can still listen on it, because Node.js sets SO_REUSEADDR.
 */
async function reservePort(port: number, host: string): Promise<void> {
  const socket = connect(port, host).resume();
  await once(socket, 'close');
}

/**
 * Finds ports that are currently free, for peers that must know each other's ports before they start.
 * @param first the first port of a consecutive range; 0 lets the OS choose each port
 * @throws RumeurError `IN_USE`, `CONFIG_INVALID`
 */
export async function findFreePorts(count: number, first = 0, host = '127.0.0.1'): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer((socket) => socket.destroy()));
  try {
    // Keep listening on every port until all are found, so that the OS cannot return the same port twice.
    for (const [i, server] of servers.entries()) {
      const port = first === 0 ? 0 : first + i;
      await once(server.listen(port, host), 'listening').catch((error: unknown) => {
        throw listenError(error as Error, host, port);
      });
    }
    const ports = servers.map((server) => (server.address() as AddressInfo).port);
    if (first === 0) await Promise.all(ports.map((port) => reservePort(port, host)));
    return ports;
  } finally {
    await Promise.all(servers.map((server) => once(server.close(), 'close')));
  }
}

/** Finds the lowest free port from `first` upwards. @throws the errors of `findFreePorts` */
export async function findNextFreePort(first: number, host: string): Promise<number> {
  for (let port = first; ; port++) {
    try {
      await findFreePorts(1, port, host);
      return port;
    } catch (error) {
      const { code, cause } = toRumeurError(error);
      const isReserved = getErrorCode(cause) === 'EACCES';
      const isTaken = code === 'IN_USE' || isReserved;
      if (!isTaken || port === MAX_PORT) throw error;
    }
  }
}
