import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { once } from 'node:events';
import { PeerFixture } from '../../tools/peer-fixture.js';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

/** Accepts connections and never responds. */
let mute: Server;
beforeAll(async () => {
  mute = createServer((socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1');
  await once(mute, 'listening');
});
afterAll(() => void mute.close());

test('whenSynced resolves immediately on a standalone peer', async () => {
  const peer = await fixture.openWith();
  await peer.whenSynced({ timeoutMs: 1 });
});

test("a joining peer has the cluster's data when whenSynced resolves", async () => {
  const first = await fixture.openWith();
  for (let offset = 0; offset < 5000; offset += 1000) {
    const rows = Array.from({ length: 1000 }, (_, i) => [`k${offset + i}`, 'x'.repeat(100)] as const);
    await first.setMany(rows);
  }
  const second = await fixture.openWith({ peers: [first.url] });
  await Promise.all([second.whenSynced(), second.whenSynced()]);
  expect((await second.buckets())['default']?.keys).toBe(5000);
});

test('whenSynced with a silent seed rejects on timeout, on abort and on close', async () => {
  const peer = await fixture.openWith({ peers: [(mute.address() as AddressInfo).port] });
  await expect(peer.whenSynced({ timeoutMs: 30 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('still catching up'),
  });
  await expect(peer.whenSynced({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(peer.whenSynced({ signal: AbortSignal.timeout(30) })).rejects.toMatchObject({
    name: 'TimeoutError',
  });
  const waiting = peer.whenSynced();
  await Promise.all([expect(waiting).rejects.toMatchObject({ code: 'CLOSED' }), peer.close()]);
});
