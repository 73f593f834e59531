/** Extra Engine.IO pings. They keep a slow transfer alive, and detect a dead owner of ephemeral keys sooner. */
import type { Socket } from 'socket.io';
import { createProgressMeter, PROGRESS_PAYLOAD } from '../../plumbing/async/progress-meter.ts';
import { getMaxTransferMs, MAX_RTT_MS } from '../../model/base/supported-links.ts';
import { FRAGMENT_BYTES, traceDownloads } from './download-tracer.ts';
import { isLibraryClient, type RequestExpiry } from './library-clients.ts';
import {
  onFlush,
  onPacketReceived,
  onPoll,
  onPollingDownload,
  onPollingUpload,
  resetHeartbeat,
  sendPing,
  whenWebSocket,
} from '../../net/engine-internals.ts';

type Connection = Socket['conn'];

const PING_MS = 1_000;
/** A client is disconnected if it sends nothing during this many consecutive ping intervals. */
const MAX_MISSED_PINGS = 3;

/**
 * Keeps the heartbeats of an admitted client from timing out behind a transfer, at both ends.
 * @param expiry present for a library client
 */
export function followTransfers(socket: Socket, expiry?: RequestExpiry): void {
  const connection = socket.conn;
  const onProgress = createProgressReporter(connection, expiry);
  const onUpload = createProgressMeter(onProgress);
  // Unlike `on`, `prependListener` does not start the stream.
  onPollingUpload(connection, (request) => request.prependListener('data', onUpload));
  // A library client reports the progress of a download itself, unless a browser's WebSocket hides it.
  const isLibrary = isLibraryClient(socket);
  if (!isLibrary) awaitPolledDownloads(connection, onProgress);
  const seesWebSocketBytes = isLibrary && socket.handshake.auth['isBrowser'] !== true;
  whenWebSocket(connection, (tcp, websocket) => {
    tcp.prependListener('data', onUpload);
    if (!seesWebSocketBytes) traceDownloads(tcp, websocket, () => resetHeartbeat(connection));
  });
}

/** Returns a function that resets the heartbeat timeouts at both ends. */
function createProgressReporter(connection: Connection, expiry?: RequestExpiry): () => void {
  let isPingQueued = false;
  onFlush(connection, () => {
    isPingQueued = false;
  });
  return () => {
    resetHeartbeat(connection);
    // Pings must not pile up for a client that does not read.
    if (isPingQueued) return;
    isPingQueued = true;
    sendPing(connection, expiry ? PROGRESS_PAYLOAD : undefined);
    expiry?.onProgress();
  };
}

/**
 * Only its next poll shows that a plain client has received a response. Until then, a large response counts as
 * moving for as long as the slowest link needs.
 */
function awaitPolledDownloads(connection: Connection, onProgress: () => void): void {
  let timer: NodeJS.Timeout | undefined;
  const stop = (): void => clearInterval(timer);
  onPollingDownload(connection, (bytes) => {
    if (bytes <= FRAGMENT_BYTES) return;
    const dueAt = performance.now() + getMaxTransferMs(bytes) + MAX_RTT_MS;
    timer = setInterval(() => {
      const isMoving = connection.readyState === 'open' && performance.now() < dueAt;
      if (isMoving) onProgress();
      else stop();
    }, PING_MS).unref();
  });
  onPoll(connection, stop);
}

/**
 * Detects within 3 to 4 s that the owner of ephemeral keys has frozen or become unreachable. Socket.IO alone
 * needs 45 s. The pings are Engine.IO packets, which every Socket.IO client answers without a timer, even in
 * a background tab.
 * @param hasKeys the client is pinged only while this returns `true`
 */
export function pingOwner(socket: Socket, hasKeys: () => boolean, onTimeout: () => void): void {
  let missed = 0;
  onPacketReceived(socket.conn, () => {
    missed = 0;
  });
  const timer = setInterval(() => {
    if (!hasKeys()) return;
    missed++;
    if (missed <= MAX_MISSED_PINGS) sendPing(socket.conn);
    else onTimeout();
  }, PING_MS).unref();
  socket.once('disconnect', () => clearInterval(timer));
}
