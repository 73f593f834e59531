import type { IncomingMessage } from 'node:http';
import { hasBody } from './has-body.ts';

const BODY_INTERVAL_MS = 30_000;
/** About a quarter of what the thinnest supported link carries in one interval. */
const MIN_BODY_PROGRESS_BYTES = 65_536;

/**
 * Closes the connection of a request whose body stalls or only trickles. A short `requestTimeout` in
 * Node.js would also end a large upload that is moving.
 */
export function requireBodyProgress(request: IncomingMessage, intervalMs = BODY_INTERVAL_MS): void {
  if (!hasBody(request)) return;
  const { socket } = request;
  let { bytesRead } = socket;
  const timer = setTimeout(() => {
    if (request.complete) return;
    if (socket.bytesRead - bytesRead < MIN_BODY_PROGRESS_BYTES) {
      socket.destroy();
      return;
    }
    bytesRead = socket.bytesRead;
    timer.refresh();
  }, intervalMs).unref();
  request.once('close', () => clearTimeout(timer));
}
