import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';

const sockets = new Set<Socket>();
let closed = 0;

function count(message: unknown): void {
  const { socket } = message as { socket: Socket };
  sockets.add(socket);
  socket.once('close', () => {
    sockets.delete(socket);
    closed += getSocketBytes(socket);
  });
}

const getSocketBytes = (socket: Socket): number => socket.bytesRead + socket.bytesWritten;

/** Starts counting the bytes on all TCP sockets of this process, including protocol framing. */
export function countWireBytes(): void {
  subscribe('net.client.socket', count);
  subscribe('net.server.socket', count);
}

/** Bytes read and written so far. */
export const getWireBytes = (): number =>
  [...sockets].reduce((sum, socket) => sum + getSocketBytes(socket), closed);
