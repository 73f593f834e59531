import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { listenError } from '../src/peer/transport/listen-error.js';

const HOST = '127.0.0.1';

/**
 * Ports that were free a moment ago, for peers that must know each other's before they start.
 * @param first of a row; 0 lets the system choose each
 * @throws RumeurError `IN_USE`, `CONFIG_INVALID`
 */
export async function freePorts(count: number, first = 0): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer((socket) => socket.destroy()));
  try {
    // Held together, so that they differ.
    for (const [i, server] of servers.entries()) {
      const port = first === 0 ? 0 : first + i;
      await once(server.listen(port, HOST), 'listening').catch((error: unknown) => {
        throw listenError(error as Error, HOST, port);
      });
    }
    return servers.map((server) => (server.address() as AddressInfo).port);
  } finally {
    await Promise.all(servers.map((server) => once(server.close(), 'close')));
  }
}
