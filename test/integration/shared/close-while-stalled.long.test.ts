/** A process must be able to exit after `close`, at whichever stage its connections have stalled. */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { io, type ManagerOptions, type SocketOptions } from 'socket.io-client';
import { PeerProcess } from '../../../cli/demo/peer-process.ts';
import { waitAtMost } from '../../../src/plumbing/async/abort.ts';
import { SECRET_HEADER } from '../../../src/node/shared/shared-peer-owner.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { withTestCluster } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { readOwner } from './shared-host.ts';

jest.setTimeout(60_000);
/** Enough chunks for the upgrade to TLS, the authentication, both further handshakes and some messages. */
const STAGES = Array.from({ length: 18 }, (_, chunks) => chunks);
/** Less than the 30 seconds for which a WebSocket waits for the reply to its close frame. */
const MAX_CLOSE_MS = 20_000;

const track = closeAfterEach();
let worker: PeerProcess;
beforeAll(async () => {
  worker = new PeerProcess([join(ROOT, 'test/integration/shared/reopening-worker.mjs')], { ipc: 'json' });
  await once(worker.child, 'message');
});
afterAll(() => worker.stop('SIGKILL'));

async function askWorker(message: object | 'close'): Promise<unknown> {
  worker.child.send(message);
  const reply: unknown[] = await once(worker.child, 'message');
  return reply[0];
}

/** The proxy forwards the first chunks of data. It then drops all others, and ends no connection. */
async function openStallingProxy(port: number, maxChunks: number) {
  const sockets: Socket[] = [];
  let chunks = 0;
  const forward = (from: Socket, to: Socket): void => {
    sockets.push(from);
    from.on('error', () => undefined);
    from.on('data', (bytes) => {
      chunks++;
      if (chunks <= maxChunks) to.write(bytes);
    });
  };
  const server = createServer({ allowHalfOpen: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port, allowHalfOpen: true });
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return track({
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    isStalled: () => chunks > maxChunks,
    async close() {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), 'close');
    },
  });
}

/** The client follows a feed, and writes without a pause. */
function startClient(url: string, options: Partial<ManagerOptions & SocketOptions>): void {
  const socket = io(url, { transports: ['websocket'], forceNew: true, ...options });
  track({
    close() {
      socket.close();
      return Promise.resolve();
    },
  });
  const write = (): unknown => socket.emit('set', 'key', 1, write);
  socket.emit('watch', { since: 'start' }, write);
}

test.each(STAGES)('the owner can exit if its connections stall after %i chunks', async (chunks) => {
  const peers = track(new PeerFixture(SECURE));
  const secretFile = peers.write('secret', randomBytes(32).toString('base64'));
  const common = withTestCluster({ cluster: { secretFile }, gossip: { discovery: false } });
  const dialled = await peers.open('dialled', common);
  const outbound = await openStallingProxy(dialled.port, chunks);
  const [port = 0] = await findFreePorts(1);
  const dataDir = join(peers.folder, 'owner');
  await askWorker({ ...common, port, dataDir, peers: [outbound.address], log: { level: 'silent' } });

  const inbound = await openStallingProxy(port, chunks);
  await peers.open('dialling', { ...common, peers: [inbound.address] });
  const publicPort = await openStallingProxy(port, chunks);
  const token = peers.read({ name: 'owner' }, 'adminToken');
  startClient(`https://${publicPort.address}`, { auth: { token }, rejectUnauthorized: false });
  const owner = readOwner(dataDir);
  const privatePort = await openStallingProxy(owner.port, chunks);
  startClient(`http://${privatePort.address}`, { extraHeaders: { [SECRET_HEADER]: owner.secret } });

  const proxies = [outbound, inbound, publicPort, privatePort];
  await eventually('all connections have stalled', () => proxies.every(({ isStalled }) => isStalled()));
  expect(await waitAtMost(askWorker('close'), MAX_CLOSE_MS)).toBe('idle');
});
