/** The cluster client against peers in this process, behind proxies. */
import { afterEach, expect, test } from '@jest/globals';
import { connect, type ConnectOptions, type EndpointOptions } from '../../../src/client/connect.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { longTest } from '../../tools/long.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { getOutcomeCode, openVoters, waitForLeader } from '../../tools/voters.ts';
import { collect, countRequests, waitForStates } from './helpers.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

async function openPeer(config: Partial<ConfigInput> = {}): Promise<Peer> {
  const peer = await fixture.openWith({ cluster: TEST_CLUSTER, storage: 'memory', ...config });
  return fixture.track(peer);
}
const open = async (options: EndpointOptions & ConnectOptions) => fixture.track(await connect(options));

async function openPeers(count: number): Promise<[Peer, Peer, ...Peer[]]> {
  const peers = [await openPeer()];
  while (peers.length < count) {
    const seeds = peers.map(({ url }) => url);
    peers.push(await openPeer({ peers: seeds }));
  }
  await waitUntilLinked(...peers);
  return peers as [Peer, Peer];
}

/** Connects to two peers in turn. The first call goes to the first peer. */
async function openProxied(options: ConnectOptions = {}) {
  const peers = await openPeers(2);
  const firstProxy = fixture.track(await Proxy.to(peers[0].port));
  const secondProxy = fixture.track(await Proxy.to(peers[1].port));
  const proxies = [firstProxy, secondProxy] as const;
  const endpoints = proxies.map(({ port }) => `127.0.0.1:${port}`);
  const db = await open({ endpoints, balance: 'round-robin', discover: false, ...options });
  await waitForStates(db, 'healthy', 'healthy');
  return { peers, proxies, db };
}

test('bad input gets a named error', async () => {
  const { url } = await openPeer();
  const stranger = await openPeer();
  const renamed = await openPeer({ cluster: 'other' });
  const invalid = [
    {},
    { endpoints: [] },
    { endpoints: [5] },
    { endpoints: [url, url] },
    { endpoints: [{ url, weight: 0 }] },
    { endpoints: [url], balance: 'random' },
    { endpoints: [url], discovre: false },
    { endpoints: [url, 'http://db.invalid:1'], token: 't' },
  ];
  for (const options of invalid) {
    expect(await getOutcomeCode(connect(options as never))).toBe('ARGUMENT_INVALID');
  }
  for (const foreign of [stranger, renamed]) {
    expect(await getOutcomeCode(connect({ endpoints: [url, foreign.url] }))).toBe('CLUSTER_MISMATCH');
  }
  await stranger.close();
  const toClosedPeer = connect({ endpoints: [stranger.url], waitForReady: false });
  expect(await getOutcomeCode(toClosedPeer)).toBe('PEER_UNREACHABLE');
  const db = await open({ endpoints: [stranger.url, url] });
  await waitForStates(db, 'down', 'healthy');
});

test('weights 1, 2 and 3 give shares within 5%, and caller errors open no circuit', async () => {
  const peers = await openPeers(3);
  const endpoints = peers.map(({ url }, i) => ({ url, weight: i + 1 }));
  const db = await open({ endpoints, balance: 'weighted' });
  await waitForStates(db, 'healthy', 'healthy', 'healthy');
  const reads = Array.from({ length: 600 }, () => getOutcomeCode(db.get('')));
  const codes = await Promise.all(reads);
  expect(new Set(codes)).toEqual(new Set(['KEY_INVALID']));
  expect(await countRequests(db)).toEqual([100, 200, 300]);
  const states = await db.endpoints();
  expect(states.map(({ circuit }) => circuit)).toEqual(['closed', 'closed', 'closed']);
});

test('the client discovers the leader, and sends writes straight to it', async () => {
  const voters = (await openVoters(fixture)).map((peer) => fixture.track(peer));
  const leader = await waitForLeader(voters);
  const follower = voters.find((peer) => peer !== leader);
  const db = await open({ endpoints: [follower?.url ?? ''] });
  await waitForStates(db, 'healthy', 'healthy', 'healthy');
  await eventually('only the leader gets the writes', async () => {
    const before = await countRequests(db);
    const current = await waitForLeader(voters);
    await Promise.all(['a', 'b', 'c'].map((key) => db.set(key, 1)));
    const endpoints = await db.endpoints();
    return endpoints.every(({ url, requests }, i) => {
      const newRequests = requests - (before[i] ?? 0);
      const expected = url === current.url ? 3 : 0;
      return newRequests === expected;
    });
  });
});

longTest(
  'a lock outlives its TTL after its leader has left, and the client drops that endpoint',
  async () => {
    const voters = (await openVoters(fixture)).map((peer) => fixture.track(peer));
    const leader = await waitForLeader(voters);
    const follower = voters.find((peer) => peer !== leader);
    const db = await open({ endpoints: [follower?.url ?? ''] });
    await waitForStates(db, 'healthy', 'healthy', 'healthy');
    await db.locks.request('job', { ttlMs: 15_000 }, async ({ signal, fencingToken }) => {
      await leader.close();
      await eventually('the endpoint is dropped', async () => (await db.endpoints()).length === 2, {
        withinMs: 60_000,
        everyMs: 250,
      });
      expect(signal.aborted).toBe(false);
      expect((await db.locks.query()).held).toMatchObject([{ fencingToken }]);
    });
  },
  90_000,
);

test('a narrow token discovers a secure cluster over TLS, and refusals have their own codes', async () => {
  const peers = fixture.track(new PeerFixture(SECURE));
  const a = await peers.open('a');
  const b = await peers.openInvited('b', a);
  const { token } = await a.createToken('web', { grants: ['read,write default:web/*'] });
  const endpoints = [`https://127.0.0.1:${a.port}`];
  const ca = [a, b].map((peer) => peers.read(peer, 'certificate'));
  const withWrongCa = connect({ endpoints, token, tls: { ca: ca.slice(1) } });
  expect(await getOutcomeCode(withWrongCa)).toBe('PEER_REFUSED');
  const withoutToken = connect({ endpoints, tls: { ca } });
  expect(await getOutcomeCode(withoutToken)).toBe('UNAUTHENTICATED');
  await eventually('the token has replicated', async () =>
    (await b.tokens()).some(({ name }) => name === 'web'),
  );
  const db = await open({ endpoints, token, tls: { ca } });
  await waitForStates(db, 'healthy', 'healthy');
  expect((await db.endpoints())[1]).toMatchObject({ url: `https://127.0.0.1:${b.port}`, discovered: true });
  await a.revokeToken('web');
  await eventually(
    'calls are refused',
    async () => (await getOutcomeCode(db.get('web/1'))) === 'UNAUTHENTICATED',
  );
});

test('an open circuit sends only probes, and closes when the peer returns', async () => {
  const { proxies, db } = await openProxied();
  proxies[0].partition();
  await eventually('the circuit opens', async () => (await db.endpoints())[0]?.circuit === 'open');
  for (let i = 0; i < 10; i++) await db.set('k', i);
  expect(await countRequests(db)).toEqual([0, 10]);
  proxies[0].heal();
  await waitForStates(db, 'healthy', 'healthy');
});

test('calls of one key keep their order across peers and retries', async () => {
  const { proxies, db } = await openProxied();
  proxies[0].delayMs = 20;
  const reads = Array.from({ length: 10 }, (_, i) => {
    void db.set('k', i);
    return db.get('k');
  });
  expect(await Promise.all(reads)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

test('a peer rejects a write that the network delivers after the client has given up', async () => {
  const { peers, proxies, db } = await openProxied();
  proxies[0].hold('both');
  expect(await getOutcomeCode(db.set('k', 'old'))).toBe('OUTCOME_UNKNOWN');
  await db.set('k', 'new');
  proxies[0].heal();
  await waitForStates(db, 'healthy', 'healthy');
  await waitUntilLinked(...peers);
  await eventually('the first peer has the new value', async () => (await peers[0].get('k')) === 'new');
  expect((await peers[0].explain('k')).writes).toHaveLength(1);
});

test('a stalled client, and peers that are all silent, lose no connection', async () => {
  const { proxies, db } = await openProxied({ timeoutMs: 25_000 });
  for (const proxy of proxies) proxy.hold('back');
  // The peer rejects the empty key, so that error proves that its reply has arrived.
  const write = db.incr('', 1).catch((error: unknown) => error);
  await waitForStates(db, 'degraded', 'degraded');
  // Block the event loop for 2.5 seconds.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500);
  for (const proxy of proxies) proxy.heal();
  expect(await write).toMatchObject({ code: 'KEY_INVALID' });
});

test('calls and long calls end when no peer responds, and a stream reports it', async () => {
  const { proxies, db } = await openProxied({ timeoutMs: 3000 });
  const status = new Promise((onStatus) => void db.watch({ onStatus }).next());
  await db.get('k');
  for (const proxy of proxies) proxy.hold('both');
  const calls = [db.set('a', 1), db.clear({ prefix: 'b' }), db.get('c')];
  const [setCode, clearCode, getCode] = await Promise.all(calls.map(getOutcomeCode));
  expect(setCode).toBe('OUTCOME_UNKNOWN');
  expect(clearCode).toBe('OUTCOME_UNKNOWN');
  expect(getCode).toMatch(/TIMEOUT|PEER_UNREACHABLE/);
  expect(await status).toBe('disconnected');
});

test('messages stay in order on one connection, and a stopping peer passes on its last write', async () => {
  const { peers, db } = await openProxied();
  const messages = collect(peers[1].subscribe('n'));
  const numbers = Array.from({ length: 20 }, (_, i) => i);
  await Promise.all(numbers.map((n) => db.publish('n', n)));
  expect(await countRequests(db)).toEqual([20, 0]);
  await eventually('all messages arrive', () => messages.items.length === 20);
  expect(messages.items.map(({ message }) => message)).toEqual(numbers);
  await Promise.all([peers[0].set('last', 1), peers[0].close()]);
  await db.publish('n', 20);
  await eventually('the write has arrived', () => peers[1].has('last'));
});

test('a session stays with the only peer that has its write, and fails by name without that peer', async () => {
  const { peers, proxies, db } = await openProxied();
  await peers[0].removePeer(peers[1].id);
  await db.set('k', 1);
  await eventually('reads skip the second peer', async () => {
    const [, before] = await countRequests(db);
    const values = await Promise.all([db.get('k'), db.get('k')]);
    const [, after] = await countRequests(db);
    return after === before && values.every((value) => value === 1);
  });
  proxies[0].partition();
  await waitForStates(db, 'down', 'healthy');
  expect(await getOutcomeCode(db.get('k'))).toBe('SESSION_BEHIND');
});

test('the client writes its ephemeral keys again when the pinned connection moves', async () => {
  const { peers, db } = await openProxied();
  await db.set('online', 1, { ephemeral: true });
  const { version } = await db.set('online', 2, { ephemeral: true });
  expect(await countRequests(db)).toEqual([expect.any(Number), 0]);
  await peers[0].close();
  await eventually('the other peer hosts the key', async () => {
    const entry = await peers[1].entry('online');
    return entry?.value === 2 && entry.version !== version;
  });
});
