import { afterEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connect, type ConnectOptions, type Database } from '../../../src/client/connect.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli } from '../../tools/test-peer.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Longer than the time limit of a test. */
const FOR_EVER_MS = 600_000;
const CLIENTS: Record<string, (url: string, options: ConnectOptions) => Promise<Database>> = {
  'the client of one peer': (url, options) => connect(url, options),
  'the cluster client': (url, options) => connect({ endpoints: [url], ...options }),
};

const fixture = new PeerFixture();
afterEach(() => fixture.close());

/** Starts a server that responds like a proxy without a backend. */
async function startPlaceholder() {
  const state = { polls: 0 };
  const server = createServer(({ url }, response) => {
    if (url?.includes('polling')) state.polls++;
    response.writeHead(503, { connection: 'close' }).end();
  });
  fixture.track(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return { server, state, port, url: `127.0.0.1:${port}` };
}

test.each(['get city', 'connector list'])('the command `%s` does not wait for a peer', async (command) => {
  const { url, state } = await startPlaceholder();
  const { stderr } = await cli(['--url', url, ...command.split(' ')]);
  expect(stderr).toContain('PEER_UNREACHABLE');
  expect(state.polls).toBe(1);
});

describe.each(Object.entries(CLIENTS))('%s', (_name, open) => {
  test('waits for a peer that starts later', async () => {
    const { server, state, port, url } = await startPlaceholder();
    const connecting = open(url, { timeoutMs: FOR_EVER_MS });
    await eventually('the client has tried again', () => state.polls >= 2);
    server.close();
    const peer = await fixture.openWith({ port, cluster: TEST_CLUSTER, storage: 'memory' });
    fixture.track(peer);
    const db = await connecting;
    fixture.track(db);
    await db.set('city', 'Lyon');
    expect(await db.get('city')).toBe('Lyon');
  }, 30_000);

  test('gives up at its deadline', async () => {
    const { url } = await startPlaceholder();
    await expect(open(url, { timeoutMs: 600 })).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  });

  test('does not wait if waitForReady is false', async () => {
    const { url } = await startPlaceholder();
    await expect(open(url, { timeoutMs: FOR_EVER_MS, waitForReady: false })).rejects.toThrow(
      'the peer is not ready (HTTP 503)',
    );
  });

  test('reports an untrusted certificate at once, with its fix', async () => {
    const peers = new PeerFixture(SECURE);
    fixture.track(peers);
    const { port } = await peers.open('a');
    await expect(open(`https://127.0.0.1:${port}`, { timeoutMs: FOR_EVER_MS })).rejects.toMatchObject({
      code: 'PEER_REFUSED',
      hint: expect.stringContaining('trustFingerprint'),
    });
  }, 30_000);
});
