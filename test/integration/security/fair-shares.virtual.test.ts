import { afterEach, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { longTest } from '../../tools/long.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { open } from '../../unit/net/raw-http.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const createToken = async (peer: Peer, name: string): Promise<string> =>
  (await peer.createToken(name, { grants: ['read,write *:*'] })).token;

const connectWith = (peer: Peer, token: string): Promise<Socket> =>
  connect(peer.url, { auth: { token }, transports: ['websocket'] });

/** Returns `ok` or the error code. */
const attempt = async (...args: Parameters<typeof call>): Promise<string> => {
  const ack = await call(...args);
  return ack.error?.code ?? 'ok';
};

async function readTableSize(peer: Peer, name: string): Promise<number> {
  const headers = { authorization: `Bearer ${peers.read(peer, 'adminToken')}` };
  const response = await fetch(`${peer.url}/metrics`, { headers });
  const metrics = await response.text();
  const sampleLine = new RegExp(`^rumeur_table_size\\{table="${name}"\\} (\\d+)$`, 'm');
  return Number(sampleLine.exec(metrics)?.[1]);
}

test("pending requests still count against their token's limit after the client has disconnected", async () => {
  const peer = await peers.open('a', { limits: { token: { pendingRequests: 3 } } });
  const greedy = await createToken(peer, 'greedy');
  const other = await createToken(peer, 'other');
  const first = await connectWith(peer, greedy);
  for (let i = 0; i < 10; i++) expect(await attempt(first, 'set', 'k', i)).toBe('ok');
  for (let i = 0; i < 3; i++) first.emit('set', 'k', i, { acks: 2, timeoutMs: 60_000 }, () => undefined);
  await eventually('the writes wait', async () => (await readTableSize(peer, 'quorum_waits')) === 3);
  first.disconnect();
  const reconnected = await connectWith(peer, greedy);
  expect(await attempt(reconnected, 'set', 'k', 1)).toBe('RATE_LIMITED');
  const bystander = await connectWith(peer, other);
  expect(await attempt(bystander, 'set', 'k', 1)).toBe('ok');
});

longTest(
  'one token can hold at most half of the locks',
  async () => {
    const [port = 0] = await findFreePorts(1);
    const peer = await peers.open('a', {
      port,
      buckets: { locks: { policy: 'leader', voters: [`127.0.0.1:${port}`] } },
    });
    const greedy = await connectWith(peer, await createToken(peer, 'greedy'));
    const lock = (socket: Socket, name: string): Promise<string> =>
      attempt(socket, 'lock', name, { ttlMs: 600_000 });
    await eventually('the peer is the leader', async () => (await lock(greedy, 'first')) === 'ok');
    for (let round = 0; round < 5; round++) {
      // The lock 'first' counts towards the first thousand.
      const count = round === 0 ? 999 : 1000;
      await Promise.all(Array.from({ length: count }, (_, i) => lock(greedy, `${round}:${i}`)));
    }
    expect(await readTableSize(peer, 'locks')).toBe(5000);
    expect(await lock(greedy, 'more')).toBe('OVERLOADED');
    const bystander = await connectWith(peer, await createToken(peer, 'other'));
    expect(await lock(bystander, 'more')).toBe('ok');
  },
  60_000,
);

test('slow uploads with one token do not use up the request body memory of other tokens', async () => {
  const peer = await peers.open('a');
  const greedy = await createToken(peer, 'greedy');
  const other = await createToken(peer, 'other');
  const head = `PUT /key/k HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${greedy}\r\ncontent-length: ${2 ** 22}`;
  const sockets = await Promise.all(Array.from({ length: 32 }, () => open(peer.port)));
  const rejected = new Set<unknown>();
  for (const socket of sockets) {
    socket.on('data', () => rejected.add(socket));
    socket.write(`${head}\r\n\r\n`);
  }
  await eventually('half of the uploads are rejected', () => rejected.size === 16);
  const init = { method: 'PUT', headers: { authorization: `Bearer ${other}` }, body: 'x'.repeat(500_000) };
  expect((await fetch(`${peer.url}/key/k`, init)).status).toBe(200);
  for (const socket of sockets) socket.destroy();
  await eventually('the memory is free', async () => (await readTableSize(peer, 'http_body_bytes')) === 0);
});

test('the number of open snapshots is limited', async () => {
  const peer = await peers.open('a');
  const snapshots = await Promise.all(Array.from({ length: 1024 }, () => peer.snapshot()));
  await expect(peer.snapshot()).rejects.toMatchObject({ code: 'LIMIT_REACHED' });
  snapshots[0]?.close();
  await peer.snapshot();
});
