/** Extra Engine.IO pings. They keep a slow upload alive, and detect a dead owner of ephemeral keys sooner. */
import type { Readable } from 'node:stream';
import type { Socket } from 'socket.io';
import { createProgressMeter, PROGRESS_PAYLOAD } from '../../contract/progress-meter.js';
import type { RequestExpiry } from './library-clients.js';
import { onFlush, onPacketReceived, resetHeartbeat, sendPing } from '../../net/engine-internals.js';

const PING_MS = 1_000;
/** A client is disconnected if it sends nothing during this many consecutive ping intervals. */
const MAX_MISSED_PINGS = 3;

/**
 * While bytes arrive from an admitted client, resets the heartbeat timeouts at both ends.
 * @param expiry present for a library client
 */
export function acknowledgeUploads(connection: Socket['conn'], tcp: Readable, expiry?: RequestExpiry): void {
  let isPingQueued = false;
  onFlush(connection, () => {
    isPingQueued = false;
  });
  const onProgress = (): void => {
    resetHeartbeat(connection);
    // Pings must not pile up for a client that does not read.
    if (isPingQueued) return;
    isPingQueued = true;
    sendPing(connection, expiry ? PROGRESS_PAYLOAD : undefined);
    expiry?.onProgress();
  };
  tcp.prependListener('data', createProgressMeter(onProgress));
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
