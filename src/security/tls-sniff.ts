import type { Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import { acceptTls } from './accept-tls.js';

/** What a TLS record with a handshake begins with, and no request of HTTP. */
const TLS_HANDSHAKE = 0x16;
const WITHIN_MS = 10_000;

/** Lets one port speak HTTP with TLS and without. @param speak gets the socket to read requests from, unless it ends or stays silent */
export function byFirstByte(
  plain: Socket,
  context: () => SecureContext,
  speak: (socket: Socket) => void,
): void {
  const deadline = setTimeout(() => plain.destroy(), WITHIN_MS);
  const hangUp = (): unknown => plain.destroy();
  const begin = (socket: Socket): void => {
    clearTimeout(deadline);
    speak(socket.off('end', hangUp));
    socket.resume();
  };
  plain.once('close', () => clearTimeout(deadline)).once('end', hangUp);
  plain.once('data', (bytes) => {
    plain.pause().unshift(bytes);
    if (bytes[0] !== TLS_HANDSHAKE) return begin(plain);
    const socket = acceptTls(plain, context());
    socket.once('end', hangUp).once('secure', () => begin(socket));
  });
}
