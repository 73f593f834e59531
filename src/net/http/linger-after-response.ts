import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ConnectionFilter } from './connection-filter.ts';
import { hasBody } from './has-body.ts';

/** The maximum number of bytes to read and discard from an unwanted request body. */
const MAX_DISCARDED_BYTES = 64 * 2 ** 20;
/**
 * The maximum number of request body bytes that a secure peer reads and discards for a client without an
 * access token.
 */
const MAX_ANONYMOUS_BYTES = 2 ** 16;
/**
 * While a body is being discarded, progress is checked at this interval. The connection is closed if no data
 * arrived during an interval, or after `MAX_INTERVALS` intervals.
 */
const INTERVAL_MS = 2_000;
const MAX_INTERVALS = 5;

/**
 * Delays closing a connection if the response was sent before the whole request body arrived (RFC 9112,
 * section 9.6).
 *
 * Closing a socket with unread data sends a TCP reset, which would make the client lose the response
 * (typically a 413 or 401). Call this function before the request is handled.
 */
export function lingerAfterResponse(
  request: IncomingMessage,
  response: ServerResponse,
  connectionFilter: ConnectionFilter | undefined,
): void {
  if (!hasBody(request)) return;
  const { socket } = request;
  // Prepend the listener so that it runs before Node.js's own `finish` listener, which closes the socket.
  response.prependListener('finish', () => {
    if (request.complete || socket.destroyed) return;
    const isAnonymous = connectionFilter !== undefined && !connectionFilter.isAuthenticated(socket);
    const maxBytes = isAnonymous ? MAX_ANONYMOUS_BYTES : MAX_DISCARDED_BYTES;
    discardBody(request, socket, maxBytes);
  });
}

function discardBody(request: IncomingMessage, socket: Socket, maxBytes: number): void {
  let bytes = 0;
  let checkedBytes = 0;
  let intervals = 0;
  let isClosing = false;
  const timer = setInterval(() => {
    intervals++;
    const hasStalled = bytes === checkedBytes;
    if (hasStalled || intervals >= MAX_INTERVALS) socket.destroy();
    checkedBytes = bytes;
  }, INTERVAL_MS).unref();
  const stop = (): void => clearInterval(timer);
  socket.once('close', stop);
  // Override `destroySoon` to postpone the close. Node.js calls it for `Connection: close`, and has no option
  // to delay that.
  socket.destroySoon = () => {
    isClosing = true;
  };
  request.once('end', () => {
    stop();
    socket.off('close', stop);
    // Deleting the override exposes the original method again.
    Reflect.deleteProperty(socket, 'destroySoon');
    if (isClosing) socket.destroySoon();
  });
  request.unpipe();
  request.on('data', (chunk: Uint8Array) => {
    bytes += chunk.length;
    if (bytes > maxBytes) request.pause();
  });
  // Start reading in this tick. Otherwise Node.js would discard the body itself, with no size limit.
  request.resume().read(0);
}
