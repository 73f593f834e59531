import type { Socket } from 'node:net';
import { type SecureContext, TLSSocket } from 'node:tls';
import { RumeurError } from '../model/base/errors.ts';

/**
 * Starts server-side TLS on an open connection. Any error closes it. The caller must verify any client
 * certificate.
 */
export function acceptTls(plain: Socket, secureContext: SecureContext, requestCert = false): TLSSocket {
  const socket = new TLSSocket(plain, {
    isServer: true,
    secureContext,
    requestCert,
    rejectUnauthorized: false,
  });
  const end = (): unknown => socket.destroy();
  // Destroy the socket on any TLS failure, because Node.js would otherwise buffer all further data. Listening
  // for `error` is not enough without a `tls.Server`. A corrupt record is reported only as `_tlsError`, and
  // data that arrives after the local side has ended is not reported at all.
  return socket.on('error', end).on('_tlsError', end).once('finish', end);
}

/** RFC 9266, section 2, fixes this length. */
const CHANNEL_BINDING_BYTES = 32;

/** Returns the `tls-exporter` channel binding (RFC 9266), which is unique to one TLS 1.3 connection. */
export const getChannelBinding = (socket: TLSSocket): string =>
  socket
    .exportKeyingMaterial(CHANNEL_BINDING_BYTES, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
    .toString('base64url');

/**
 * Call this when a feature that needs `getChannelBinding` starts. Deno lacks the method.
 * @throws RumeurError `CONFIG_INVALID`
 */
export function checkChannelBinding(feature: string, hint: string): void {
  if ('exportKeyingMaterial' in TLSSocket.prototype) return;
  const message = `${feature} needs TLSSocket.exportKeyingMaterial, which this runtime does not have`;
  throw new RumeurError('CONFIG_INVALID', message, { hint });
}

/** The first byte of a TLS handshake record. No HTTP request starts with it. */
const TLS_HANDSHAKE = 0x16;
const FIRST_BYTE_TIMEOUT_MS = 10_000;

/**
 * Serves HTTP and HTTPS on one port, by inspecting the first byte.
 * @param onReady receives the socket to read requests from, unless the connection closes or times out first
 */
export function sniffTls(
  plain: Socket,
  context: () => SecureContext,
  onReady: (socket: Socket) => void,
): void {
  const deadline = setTimeout(() => plain.destroy(), FIRST_BYTE_TIMEOUT_MS);
  const hangUp = (): unknown => plain.destroy();
  const begin = (socket: Socket): void => {
    clearTimeout(deadline);
    socket.off('end', hangUp);
    onReady(socket);
    socket.resume();
  };
  plain.once('close', () => clearTimeout(deadline)).once('end', hangUp);
  plain.once('data', (bytes) => {
    plain.pause().unshift(bytes);
    if (bytes[0] !== TLS_HANDSHAKE) {
      begin(plain);
      return;
    }
    const socket = acceptTls(plain, context());
    socket.once('end', hangUp).once('secure', () => begin(socket));
  });
}
