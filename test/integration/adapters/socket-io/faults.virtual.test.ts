import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { AdapterFixture, MODES, readNames, type TestServer, waitForCount } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Without discovery, two peers can reach each other only through the proxy. */
const GOSSIP = { discovery: false, dialBackoffMs: [50, 200] as [number, number] };
const fixture = new AdapterFixture();
afterEach(() => fixture.close());

/** A server reports a loss when it receives messages again. */
const waitForLoss = ({ errors }: TestServer): Promise<unknown> =>
  eventually('the loss is reported', () => errors.some(({ code }) => code === 'MESSAGES_LOST'));

/** Starts two servers. The second reaches the peer of the first through a proxy. */
async function startAcrossProxy(mode: (typeof MODES)[number]) {
  const peer = await fixture.openPeer({ gossip: GOSSIP });
  const proxy = await Proxy.to(peer.port);
  fixture.defer(() => proxy.close());
  const url = `127.0.0.1:${proxy.port}`;
  const db =
    mode === 'remote' ? await fixture.connect(url) : await fixture.openPeer({ gossip: GOSSIP, peers: [url] });
  const [near, far] = await fixture.startServers([peer, db]);
  return { proxy, near, far };
}

test.each(MODES)('after a partition, servers are counted again and no loss is silent, %s', async (mode) => {
  const { proxy, near, far } = await startAcrossProxy(mode);
  const ann = await fixture.addClient(near);
  const bob = await fixture.addClient(far);
  await Promise.all([near.io.fetchSockets(), far.io.fetchSockets()]);
  proxy.partition();
  await waitForCount([near], 1);
  expect(await near.io.fetchSockets()).toHaveLength(1);
  near.io.to(bob.socket.id).emit('during');
  far.io.to(ann.socket.id).emit('during');
  await new Promise(setImmediate);
  proxy.heal();
  await waitForCount([near, far], 2);
  await waitForLoss(far);
  const directions = [
    { sender: near, receiver: far, client: bob },
    { sender: far, receiver: near, client: ann },
  ];
  for (const { sender, receiver, client } of directions) {
    sender.io.to(client.socket.id).emit('end');
    const names = await readNames(client);
    // The `publish` of a remote client can wait until the partition has ended.
    const hasReportedLoss = receiver.errors.some(({ code }) => code === 'MESSAGES_LOST');
    expect(hasReportedLoss || names.includes('during')).toBe(true);
  }
  expect(await near.io.fetchSockets()).toHaveLength(2);
});

test.each(MODES)('a server reports a loss although no later message follows, %s', async (mode) => {
  const { proxy, near, far } = await startAcrossProxy(mode);
  const bob = await fixture.addClient(far);
  await far.io.fetchSockets();
  proxy.partition();
  near.io.emit('lost');
  await waitForCount([near], 1);
  proxy.heal();
  await waitForLoss(far);
  near.io.emit('end');
  expect(await readNames(bob)).toEqual([]);
  expect(far.errors.filter(({ code }) => code === 'INTERNAL')).toEqual([]);
});

test('the other servers learn that the only publish of a server has failed', async () => {
  const peer = await fixture.openPeer();
  const db = await fixture.connect(peer.url);
  const [sender, receiver] = await fixture.startServers([db, peer]);
  jest.spyOn(db, 'publish').mockRejectedValueOnce(new Error('refused'));
  sender.io.emit('lost');
  await waitForLoss(receiver);
  expect(sender.errors).toHaveLength(1);
});

test('closing the database first is reported, and local broadcasts still work', async () => {
  const peer = await fixture.openPeer();
  const [server] = await fixture.startServers([peer]);
  const client = await fixture.addClient(server);
  await peer.close();
  await eventually('the error is reported', () => server.errors.some(({ code }) => code === 'CLOSED'));
  server.io.emit('end');
  expect(await readNames(client)).toEqual([]);
});

test('a server with a cluster client continues at another peer when its peer closes', async () => {
  const first = await fixture.openPeer();
  const db = await connect({ endpoints: [first.url] });
  fixture.defer(() => db.close());
  const [b] = await fixture.startServers([db]);
  const second = await fixture.openPeer({ peers: [first.url] });
  await eventually('the client discovers the second peer', async () => (await db.endpoints()).length === 2);
  const a = await fixture.startServer(second);
  await waitForCount([a, b], 2);
  const ann = await fixture.addClient(a);
  const bob = await fixture.addClient(b);
  await first.close();
  await waitForLoss(b);
  a.io.to(bob.socket.id).emit('end');
  b.io.to(ann.socket.id).emit('end');
  await Promise.all([ann, bob].map(readNames));
  await waitForCount([a, b], 2);
});

test('the grants in the guide are enough, and a missing grant is reported', async () => {
  const peers = new PeerFixture(SECURE);
  fixture.defer(() => peers.close());
  const peer = await peers.open('secure');
  const connectWith = async (...grants: string[]) => {
    const { token } = await peer.createToken('web', { grants });
    return fixture.connect(`127.0.0.1:${peer.port}`, { token, tls: { ca: peers.read(peer, 'certificate') } });
  };
  const keys = 'read,write default:socket.io/*';
  const withoutTopicGrant = await fixture.startServer(await connectWith(keys));
  await eventually('the error is reported', () =>
    withoutTopicGrant.errors.some(({ code }) => code === 'FORBIDDEN'),
  );
  const withAllGrants = await connectWith(keys, 'read,write @topics:socket.io');
  const [a, b] = await fixture.startServers([peer, withAllGrants]);
  await fixture.addClient(a);
  expect((await b.io.fetchSockets()).length).toBe(1);
  expect(b.errors).toEqual([]);
});

test.each(MODES)('a server writes its key again after the bucket is cleared, %s', async (mode) => {
  const peer = await fixture.openPeer();
  const db = mode === 'remote' ? await fixture.connect(peer.url) : peer;
  const [a, b] = await fixture.startServers([peer, db]);
  await fixture.addClient(b);
  await peer.clear({ all: true });
  await eventually('the keys return', async () => (await peer.keys().toArray()).length === 2);
  await eventually('the socket is found', async () => (await a.io.fetchSockets()).length === 1);
});
