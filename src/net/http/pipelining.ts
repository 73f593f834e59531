import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ConnectionFilter } from './connection-filter.js';

/** Requests of one connection that may wait behind the one that is being answered. */
const MAX_PIPELINED_REQUESTS = 100;

const WAITING = new WeakMap<Socket, { count: number }>();

/**
 * What one connection sends without waiting is done one after the other, whoever answers it: each request sees what those before
 * it have done. And an answer whose turn never comes is never closed: what it had taken, a place or a file, would be lost for good.
 */
export function runInRequestOrder(
  response: ServerResponse,
  connectionFilter: ConnectionFilter | undefined,
  begin: () => void,
): void {
  if (response.socket) return begin();
  const { socket } = response.req;
  const waiting = WAITING.get(socket) ?? { count: 0 };
  WAITING.set(socket, waiting);
  if (++waiting.count > MAX_PIPELINED_REQUESTS) {
    // Node.js goes through all that it has read, a thousand requests perhaps, also when nobody will answer them.
    connectionFilter?.recordRejected(response.req);
    return void socket.destroy();
  }
  // A tick later the one before it has closed.
  response.once('socket', () =>
    process.nextTick(() => {
      waiting.count--;
      if (!socket.destroyed) begin();
    }),
  );
}
