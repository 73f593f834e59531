import type { RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { MIN_LATER_JOINS } from '../../model/security/key-activity.js';
import { buildMembershipProof } from '../../protocol/membership-proof.js';
import { getChannelBinding } from '../inbound-tls.js';
import type { Keyring } from '../keyring.js';
import type { SecureListener } from '../secure-listener.js';

const WARNING_INTERVAL_MS = 3_600_000;

/**
 * Creates the handler of `MEMBERSHIP_PATH`, which needs no token. It serves one proof per TLS connection, so
 * the limits on new connections also limit the signatures that a caller can request.
 */
export function createMembershipHandler(keyring: Keyring, listener: SecureListener): RequestListener {
  const served = new WeakSet<Socket>();
  let warnedAt = -Infinity;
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
    if (performance.now() - warnedAt >= WARNING_INTERVAL_MS && isExpiring(keyring, anchor)) {
      warnedAt = performance.now();
      keyring.hooks.onLog({
        level: 'warn',
        event: 'cluster-fingerprint-expiring',
        message:
          'a client uses the cluster fingerprint of a peer that has left, which will expire. Give it the output of "fingerprint --cluster" from a peer that stays',
        fields: { fingerprint: anchor, from: socket.remoteAddress },
      });
    }
    response
      .writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' })
      .end(buildMembershipProof(keyring.trustStore, anchor, getChannelBinding(socket)));
  };
}

/** Whether the anchor has left a cluster that replaces enough peers to forget it. */
function isExpiring({ trustStore: { state }, config, hooks }: Keyring, anchor: string): boolean {
  const keyCount = state.members.size + state.evictionRecords.length;
  if (keyCount < MIN_LATER_JOINS || !state.wasAdmitted(anchor)) return false;
  if (state.isEvicted(anchor)) return true;
  const [admission] = state.listAdmissionsBy(anchor);
  const seenAt = state.presences.get(anchor)?.statement.at ?? admission?.statement.at ?? 0;
  return hooks.clock() - seenAt > config.gossip.evictAfterMs;
}
