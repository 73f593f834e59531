import { afterEach, expect, test } from '@jest/globals';
import { Server } from 'socket.io';
import { connect } from '../../../../src/client/connect.ts';
import type { Database, RumeurError } from '../../../../src/index.ts';
import { createAdapter } from '../../../../src/integrations/socket-io/create-adapter.ts';
import { eventually } from '../../../tools/eventually.ts';
import { AdapterFixture, MODES, PATIENT_MS, type TestServer, waitForCount } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const CLIENTS = ['plain', 'cluster'] as const;
const fixture = new AdapterFixture();
afterEach(() => fixture.close());

async function openClient(kind: (typeof CLIENTS)[number], url: string): Promise<Database> {
  const db = await (kind === 'plain' ? connect(url) : connect({ endpoints: [url] }));
  fixture.defer(() => db.close());
  return db;
}

const waitForSocket = ({ io }: TestServer): Promise<unknown> =>
  eventually('the socket of the other server is found', async () => {
    const sockets = await io
      .timeout(1000)
      .fetchSockets()
      .catch(() => []);
    return sockets.length === 1;
  });

test.each(MODES)('the first requests of a new server include the running servers, %s', async (mode) => {
  const peer = await fixture.openPeer();
  const [running] = await fixture.startServers([peer, peer]);
  const { client } = await fixture.addClient(running);
  client.on('ask', (ack: (response: string) => void) => ack('yes'));
  const db = mode === 'remote' ? await fixture.connect(peer.url) : peer;
  const io = new Server({ adapter: createAdapter(db, { timeoutMs: PATIENT_MS }) });
  fixture.defer(() => io.sockets.adapter.close());
  const sockets = io.fetchSockets();
  const acks = io.timeout(PATIENT_MS).emitWithAck('ask');
  const localAcks = io.local.timeout(PATIENT_MS).emitWithAck('ask');
  expect(await sockets).toHaveLength(1);
  expect(await acks).toEqual(['yes']);
  expect(await localAcks).toEqual([]);
});

test('servers may start before their bucket exists, and outlive it', async () => {
  const peer = await fixture.openPeer();
  const a = await fixture.startServer(peer, {}, { bucket: 'servers' });
  const b = await fixture.startServer(await fixture.connect(peer.url), {}, { bucket: 'servers' });
  await fixture.addClient(b);
  expect(await b.io.fetchSockets()).toHaveLength(1);
  await peer.createBucket('servers');
  await waitForCount([a, b], 2);
  await peer.deleteBucket('servers');
  await peer.createBucket('servers');
  await eventually(
    'the keys return',
    async () => (await peer.bucket('servers').keys().toArray()).length === 2,
  );
  await waitForSocket(a);
});

test.each(CLIENTS)(
  'servers start without their peer, and outlive its data, with a %s client',
  async (kind) => {
    const peer = await fixture.openPeer();
    const { port, url } = peer;
    const dbs: [Database, Database] = [await openClient(kind, url), await openClient(kind, url)];
    const [early] = await fixture.startServers(dbs);
    const db = await openClient(kind, url);
    await peer.close();
    const late = await fixture.startServer(db);
    await fixture.addClient(late);
    await fixture.openPeer({ port });
    fixture.defer(() => Promise.all([early.io.close(), late.io.close()]));
    // The third server is the one that started together with `early`.
    await waitForCount([early, late], 3);
    await waitForSocket(early);
    expect(early.errors.map(({ code }) => code)).not.toContain('SESSION_BEHIND');
  },
);

test('a timeout names the database if this server cannot reach it', async () => {
  const peer = await fixture.openPeer();
  const [a] = await fixture.startServers([await fixture.connect(peer.url), await fixture.connect(peer.url)]);
  await peer.close();
  await eventually('a timeout names the outage', async () => {
    try {
      await a.io.timeout(50).fetchSockets();
      return false;
    } catch (error) {
      const { hint = '' } = error as RumeurError;
      return hint.includes('access to its database');
    }
  });
});
