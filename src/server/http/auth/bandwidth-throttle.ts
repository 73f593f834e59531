import type { IncomingMessage, ServerResponse } from 'node:http';
import { pipeline, type Readable, Transform } from 'node:stream';
import type { Socket } from 'node:net';
import { toRumeurError } from '../../../model/base/errors.ts';
import type { CallerQuota } from '../../../services/auth/caller-quota.ts';

/**
 * After responding, the peer reads and discards any unread request body in order to keep the connection
 * alive. This is the maximum size of a body that it discards.
 */
const MAX_DRAINED_BYTES = 2 ** 16;

/** Returns the declared size of the body, or `Infinity` for a chunked body. */
export function getBodyBytes({ headers }: IncomingMessage): number {
  if (headers['transfer-encoding'] !== undefined) return Infinity;
  return Number(headers['content-length'] ?? 0);
}

/** Calls `next` after `ms` milliseconds, unless the socket has closed by then. */
export function runAfter(ms: number, socket: Socket, next: () => void): void {
  if (ms <= 0) {
    next();
    return;
  }
  setTimeout(() => {
    try {
      if (!socket.destroyed) next();
    } catch (thrown) {
      // An exception in a timer callback would crash the process.
      socket.destroy(toRumeurError(thrown));
    }
  }, ms).unref();
}

/**
 * Charges the caller for a request and its response. Closes the connection if the response is sent before a
 * large body has arrived.
 */
export function charge(
  quota: CallerQuota | undefined,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  const { socket } = request;
  response.once('close', () => quota?.chargeSocketTraffic(socket));
  if (getBodyBytes(request) <= MAX_DRAINED_BYTES) return;
  // Also charge for the body bytes that arrive after an early response and are discarded.
  response.once('finish', () => {
    if (!request.complete) socket.once('close', () => quota?.chargeSocketTraffic(socket));
  });
  if (!response.shouldKeepAlive) return;
  // Keep the connection alive only if the whole body arrives before the response is sent.
  response.shouldKeepAlive = false;
  request.once('end', () => {
    response.shouldKeepAlive = true;
  });
}

/** Slows a stream down to the caller's byte rate. */
export function throttle(stream: Readable, quota: CallerQuota, socket: Socket): Readable {
  const throttled = new Transform({
    transform: (chunk, _encoding, done) => {
      quota.chargeSocketTraffic(socket);
      runAfter(quota.pauseMs, socket, () => done(null, chunk));
    },
  });
  // `pipeline` forwards any error to the reader of `throttled`.
  return pipeline(stream, throttled, () => undefined);
}
