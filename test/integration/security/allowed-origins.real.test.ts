/** `allowedOrigins` adds a middleware to Engine.IO, which then handles each request asynchronously. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { io } from 'socket.io-client';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { call } from '../../tools/socket-client.ts';

const peers = new PeerFixture(SECURE);
let peer: Peer;

beforeAll(async () => {
  peer = await peers.open('web', { allowedOrigins: ['https://app.example'] });
});
afterAll(() => peers.close());

test.each(['websocket', 'polling'])('a secure peer with allowedOrigins serves %s', async (transport) => {
  const { token } = await peer.createToken('web', { grants: ['write default:*'] });
  const socket = io(`http://localhost:${peer.port}`, {
    auth: { token },
    transports: [transport],
    reconnection: false,
  });
  try {
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve);
      socket.once('connect_error', reject);
    });
    await call(socket, 'set', transport, 42);
    expect(await peer.get(transport)).toBe(42);
  } finally {
    socket.close();
  }
});
