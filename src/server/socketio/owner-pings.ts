import type { Socket } from 'socket.io';

const PING_MS = 1_000;
/** A client is disconnected if it sends nothing during this many consecutive ping intervals. */
const MAX_MISSED_PINGS = 3;

/**
 * Detects within 3 to 4 s that the owner of ephemeral keys has frozen or become unreachable. Socket.IO alone
 * needs 45 s. The pings are Engine.IO packets, which every Socket.IO client answers without a timer, even in
 * a background tab.
 * @param hasKeys the client is pinged only while this returns `true`
 */
export function pingOwner(socket: Socket, hasKeys: () => boolean, onTimeout: () => void): void {
  // Engine.IO has one ping interval for all connections, and no public method to send a ping.
  const connection = socket.conn as unknown as { sendPacket(type: 'ping'): void };
  let missed = 0;
  socket.conn.on('packet', () => {
    missed = 0;
  });
  const timer = setInterval(() => {
    if (!hasKeys()) return;
    missed++;
    if (missed <= MAX_MISSED_PINGS) connection.sendPacket('ping');
    else onTimeout();
  }, PING_MS).unref();
  socket.once('disconnect', () => clearInterval(timer));
}
