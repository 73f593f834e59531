import type { Socket } from 'socket.io';
import { onPacketQueued, onPacketReceived } from '../../net/engine-internals.ts';
import type { AuthContext, ClientUsage, Services } from '../../services/dispatcher.ts';
import { identifyClient } from '../identify-client.ts';

/** Lists a connection in `clients` until it closes, and counts the size of its packets. */
export function trackClient({ diagnostics }: Services, socket: Socket, auth: AuthContext): ClientUsage {
  const { conn } = socket;
  // With long polling, the TCP connection of the handshake may have closed already.
  const remote = { remoteAddress: conn.remoteAddress, remotePort: socket.request.socket.remotePort };
  const usage = diagnostics.clients.open(identifyClient('socket.io', auth, remote));
  onPacketReceived(conn, (bytes) => {
    usage.bytesIn += bytes;
  });
  onPacketQueued(conn, (bytes) => {
    usage.bytesOut += bytes;
  });
  socket.on('disconnect', () => diagnostics.clients.close(usage));
  return usage;
}
