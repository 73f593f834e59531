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
