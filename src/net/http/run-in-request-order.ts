import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ConnectionFilter } from './connection-filter.ts';

/** The maximum number of requests that may queue on one connection behind the current request. */
const MAX_PIPELINED_REQUESTS = 100;

const WAITING = new WeakMap<Socket, { count: number }>();

/**
 * Runs the pipelined requests of a connection one at a time, so that each request sees the effects of the
 * previous ones.
 */
export function runInRequestOrder(
  response: ServerResponse,
  connectionFilter: ConnectionFilter | undefined,
  begin: () => void,
): void {
  // Node.js gives a response its socket only when the previous responses have finished.
  if (response.socket) {
    begin();
    return;
  }
  const { socket } = response.req;
  const waiting = WAITING.getOrInsertComputed(socket, () => ({ count: 0 }));
  waiting.count++;
  if (waiting.count > MAX_PIPELINED_REQUESTS) {
    // Node.js emits every request that it has already read, even after the socket is destroyed. Record each
    // of them as rejected.
    connectionFilter?.recordRejected(response.req);
    socket.destroy();
    return;
  }
  // Wait a tick for the previous response to close.
  response.once('socket', () =>
    process.nextTick(() => {
      waiting.count--;
      if (!socket.destroyed) begin();
    }),
  );
}
