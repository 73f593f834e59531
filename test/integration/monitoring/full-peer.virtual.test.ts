import { afterEach, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { connect as connectSocket } from '../../tools/socket-client.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture({ limits: { clients: 1 } });
afterEach(() => fixture.close());

const REFUSAL = { data: { code: 'OVERLOADED' } };

test('`clients` and `doctor` work at a peer that refuses further clients', async () => {
  const { url } = await fixture.open('a');
  await fixture.track(await connect(url)).get('k');
  expect((await cli(['--url', url, 'clients'])).stdout).toContain('socket.io');
  expect((await cli(['--url', url, 'doctor'])).stdout).toContain('limit on connected clients');
  await expect(connectSocket(url)).rejects.toMatchObject(REFUSAL);
});

test('a secure peer has eight spare slots, for commands whose token may read everything', async () => {
  const peer = await fixture.open('a', SECURE);
  const narrow = await peer.createToken('narrow', { grants: ['read,write default:*'] });
  const wide = await peer.createToken('wide', { grants: ['read *:*'] });
  const open = async (auth: object) => fixture.track(await connectSocket(peer.url, { auth }));
  await open({ token: narrow.token });
  await expect(open({ token: narrow.token, command: true })).rejects.toMatchObject(REFUSAL);
  await expect(open({ token: wide.token })).rejects.toMatchObject(REFUSAL);
  for (let i = 0; i < 8; i++) await open({ token: wide.token, command: true });
  await expect(open({ token: wide.token, command: true })).rejects.toMatchObject(REFUSAL);
});
