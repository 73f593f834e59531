import type { RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { buildMembershipProof } from '../../protocol/membership-proof.ts';
import { getChannelBinding } from '../inbound-tls.ts';
import type { Keyring } from '../keyring.ts';
import type { SecureListener } from '../secure-listener.ts';

/**
 * Creates the handler of `MEMBERSHIP_PATH`, which needs no token. It serves one proof per TLS connection, so
 * the limits on new connections also limit the signatures that a caller can request.
 */
export function createMembershipHandler(keyring: Keyring, listener: SecureListener): RequestListener {
  const served = new WeakSet<Socket>();
  return (request, response) => {
    const { socket, method, url = '' } = request;
    const hasChannelBinding = socket instanceof TLSSocket && !socket.destroyed;
    const isFirstGet = method === 'GET' && !served.has(socket);
    if (!hasChannelBinding || !isFirstGet) {
      listener.recordRejected(request);
      response.writeHead(400, { connection: 'close' }).end();
      return;
    }
    served.add(socket);
    const anchor = url.slice(url.lastIndexOf('/') + 1);
    response
      .writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' })
      .end(buildMembershipProof(keyring.trustStore, anchor, getChannelBinding(socket)));
  };
}
