import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { type AddressInfo, connect as connectTcp, createServer, type Server } from 'node:net';
import { connect } from '../../../src/client/connect.ts';
import { MAX_RTT_MS } from '../../../src/model/base/supported-links.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import { formatClusterFingerprint } from '../../../src/protocol/membership-proof.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';

/** TCP, TLS, the proof of membership, and the request itself. */
const ROUND_TRIPS_PER_REQUEST = 4;

/**
 * Adds the round trip of the TCP handshake, which `Proxy` does not delay.
 * @param refusesWebSocket fails the first connection, as late as a reverse proxy without WebSockets would
 */
async function listenInFront({ port }: Proxy, refusesWebSocket: boolean): Promise<Server> {
  let mustRefuse = refusesWebSocket;
  const server = createServer({ noDelay: true }, (near) => {
    const forward = (): void => {
      const far = connectTcp({ host: '127.0.0.1', port, noDelay: true });
      far.on('error', () => near.destroy());
      near.pipe(far).pipe(near);
    };
    near.on('error', () => near.destroy());
    if (mustRefuse) setTimeout(() => near.destroy(), ROUND_TRIPS_PER_REQUEST * MAX_RTT_MS);
    else setTimeout(forward, MAX_RTT_MS);
    mustRefuse = false;
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

test.concurrent.each(['websocket', 'polling'])(
  'a secure client connects by %s over the longest supported round trip',
  async (transport) => {
    await using fixture = new PeerFixture(SECURE);
    const peer = await fixture.open('one');
    const { token } = await peer.createToken('web', { grants: ['read default:*'] });
    const keyPair = new KeyPair(fixture.read(peer, 'key'));
    const trustStore = new TrustStore(keyPair, fixture.read(peer, 'trustStore').split('\n'));
    const tls = trustFingerprint(formatClusterFingerprint(trustStore));
    const proxy = fixture.track(await Proxy.to(peer.port, { noDelay: true }));
    proxy.delayMs = MAX_RTT_MS / 2;
    proxy.forcesPolling = transport === 'polling';
    const front = fixture.track(await listenInFront(proxy, proxy.forcesPolling));
    const { port } = front.address() as AddressInfo;
    const db = fixture.track(await connect(`https://127.0.0.1:${port}`, { token, tls }));
    expect(await db.endpoints()).toMatchObject([{ circuit: 'closed' }]);
  },
  60_000,
);
