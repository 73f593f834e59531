/** Checks that a process exits by itself after `close`, although the other end of each socket is frozen. */
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Peer } from '../../../src/index.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { NODE } from '../../tools/test-peer.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';

/**
 * With this module, no timeout above 8 seconds expires, such as those of Engine.IO and ws. A process that waits for
 * one of them never exits, so the tests need not measure how soon it does.
 */
const ENDLESS_TIMEOUTS = `
  import timers from 'node:timers';
  const { setTimeout } = timers;
  timers.setTimeout = (run, ms, ...args) => setTimeout(run, ms > 8_000 ? 3_600_000 : ms, ...args);
  globalThis.setTimeout = timers.setTimeout;`;
const SECRET = '0f8b1c6e5d2a49738c1e7b90a4d35f62c8e1b7a09d4f3526';

jest.setTimeout(60_000);

const peers = new PeerFixture(SECURE);
const cluster = { name: TEST_CLUSTER, secretFile: peers.write('secret', SECRET) };
const cleanups: (() => unknown)[] = [];
let peer: Peer;
let credentials: Record<string, object>;

beforeAll(async () => {
  const buckets = { locks: { policy: 'leader', voters: 1 } } as const;
  peer = await peers.open('a', { cluster, buckets, security: { mode: 'permissive' } });
  const { fingerprint } = await peer.status();
  credentials = { 'TLS with a CA': { ca: peers.read(peer, 'certificate') }, 'pinned TLS': { fingerprint } };
});
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});
afterAll(() => peers.close());

/** Forwards to the peer. After `freeze`, it neither reads nor closes any socket, like a stopped process. */
async function startRelay({ allowsWebSocket = true } = {}) {
  const sockets: Socket[] = [];
  const track = (socket: Socket): void => {
    socket.on('error', () => undefined);
    sockets.push(socket);
  };
  const state = { isFrozen: false, stalledDials: 0 };
  const server = createServer({ allowHalfOpen: true }, (downstream) => {
    track(downstream);
    downstream.once('data', (head: Buffer) => {
      if (state.isFrozen) {
        state.stalledDials++;
      } else if (!allowsWebSocket && head.includes('transport=websocket')) {
        downstream.destroy();
      } else {
        const upstream = connect(peer.port, '127.0.0.1');
        track(upstream);
        upstream.write(head);
        downstream.pipe(upstream).pipe(downstream);
      }
    });
  });
  const reset = (): void => sockets.forEach((socket) => socket.destroy());
  const freeze = (): void => {
    state.isFrozen = true;
    for (const socket of sockets) socket.unpipe();
  };
  cleanups.push(reset, () => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { url: `127.0.0.1:${(server.address() as AddressInfo).port}`, state, freeze, reset };
}

async function startApp(settings: object) {
  const preload = `--import=data:text/javascript,${encodeURIComponent(ENDLESS_TIMEOUTS)}`;
  const options = { execPath: NODE, execArgv: [preload] };
  const child = fork(`${ROOT}test/integration/links/closing-app.mjs`, [JSON.stringify(settings)], options);
  cleanups.push(() => child.kill('SIGKILL'));
  const [{ port }] = (await once(child, 'message')) as [{ port: number }];
  const proceed = async (): Promise<void> => {
    child.send('continue');
    await once(child, 'message');
  };
  const close = async (): Promise<number | null> => {
    await proceed();
    await eventually('the process has exited', () => child.exitCode !== null);
    return child.exitCode;
  };
  return { port, startCalls: proceed, close };
}

export function testClientExit(kind: 'one peer' | 'a cluster', transport: string): void {
  describe(`a process exits after closing the client of ${kind} over ${transport}`, () => {
    async function start() {
      const relay = await startRelay({ allowsWebSocket: transport !== 'polling' });
      const target = kind === 'one peer' ? { url: relay.url } : { endpoints: [relay.url] };
      const app = await startApp({ ...target, ...credentials[transport] });
      return { relay, app };
    }

    test('if the peer is frozen', async () => {
      const { relay, app } = await start();
      relay.freeze();
      await app.startCalls();
      expect(await app.close()).toBe(0);
    });

    test('during a handshake', async () => {
      const { relay, app } = await start();
      relay.freeze();
      relay.reset();
      await app.startCalls();
      await eventually('the client dials again', () => relay.state.stalledDials > 0);
      expect(await app.close()).toBe(0);
    });
  });
}

export function testPeerExit(mode: 'off' | 'required'): void {
  test(`a process exits after closing a Peer with security ${mode}, whose links, dials and clients are frozen`, async () => {
    const linked = await startRelay();
    const silent = await startRelay();
    silent.freeze();
    const config = {
      port: 0,
      dataDir: `${peers.folder}/${mode}`,
      cluster: mode === 'off' ? TEST_CLUSTER : cluster,
      security: { mode },
      peers: [linked.url, silent.url],
      advertise: `http://${silent.url.replace('127.0.0.1', 'localhost')}`,
      buckets: { locks: { policy: 'leader' } },
      gossip: { pingTimeoutMs: 180_000 },
      log: { level: 'silent' },
    };
    const app = await startApp({ config });
    const upgrade = 'connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n';
    const key = 'sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n';
    for (const request of [
      'GET /socket.io/?EIO=4&transport=polling HTTP/1.1\r\n',
      `GET /socket.io/?EIO=4&transport=websocket HTTP/1.1\r\n${upgrade}${key}`,
      `GET /rumeur/?EIO=4&transport=websocket HTTP/1.1\r\n${upgrade}${key}`,
    ]) {
      const client = connect({ port: app.port, host: '127.0.0.1', allowHalfOpen: true });
      cleanups.push(() => client.destroy());
      client.on('error', () => undefined);
      client.write(`${request}host: localhost\r\n\r\n`);
      await once(client, 'data');
    }
    linked.freeze();
    await app.startCalls();
    expect(await app.close()).toBe(0);
  });
}
