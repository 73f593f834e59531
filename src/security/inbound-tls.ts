import type { Socket } from 'node:net';
import { type SecureContext, TLSSocket } from 'node:tls';

/** The server's side of TLS on a connection that stands. Any error ends it; a certificate that is asked for is the caller's to judge. */
export function acceptTls(plain: Socket, secureContext: SecureContext, requestCert = false): TLSSocket {
  const socket = new TLSSocket(plain, {
    isServer: true,
    secureContext,
    requestCert,
    rejectUnauthorized: false,
  });
  const end = (): unknown => socket.destroy();
  // Once TLS has failed Node.js keeps all that follows in memory. Without a `tls.Server` it tells of a spoilt record by `_tlsError`
  // alone, and of data that crosses our own end not at all.
  return socket.on('error', end).on('_tlsError', end).once('finish', end);
}

/** What a TLS record with a handshake begins with, and no request of HTTP. */
const TLS_HANDSHAKE = 0x16;
const FIRST_BYTE_TIMEOUT_MS = 10_000;

/** Lets one port speak HTTP with TLS and without. @param onReady gets the socket to read requests from, unless it ends or stays silent */
export function sniffTls(
  plain: Socket,
  context: () => SecureContext,
  onReady: (socket: Socket) => void,
): void {
  const deadline = setTimeout(() => plain.destroy(), FIRST_BYTE_TIMEOUT_MS);
  const hangUp = (): unknown => plain.destroy();
  const begin = (socket: Socket): void => {
    clearTimeout(deadline);
    onReady(socket.off('end', hangUp));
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
