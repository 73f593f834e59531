/**
 * Tests that are specific to the remote client. test/integration/compliance/database.test.ts covers the API that the
 * client shares with `Peer`.
 */
import { afterEach, describe, expect, test } from '@jest/globals';
import { connect, type ConnectOptions, type Database } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { io } from 'socket.io-client';
import { FakePeer } from '../../tools/fake-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

async function openPeer(): Promise<Peer> {
  const [port = 0] = await findFreePorts(1);
  const buckets = { users: { policy: 'lww' }, locks: { policy: 'leader', voters: [port] } } as const;
  return fixture.track(await fixture.openWith({ port, storage: 'memory', buckets }));
}

async function openThroughProxy(
  options?: ConnectOptions,
): Promise<{ peer: Peer; proxy: Proxy; db: Database }> {
  const peer = await openPeer();
  const proxy = fixture.track(await Proxy.to(peer.port));
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`, options));
  return { peer, proxy, db };
}

const getCode = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'ok',
    (error: unknown) => (error as { code?: string }).code,
  );

describe('when the connection drops', () => {
  test('a write in flight has an unknown outcome, other calls wait, and streams resume', async () => {
    const { peer, proxy, db } = await openThroughProxy();
    const statuses: string[] = [];
    const changes = db.watch({ prefix: 'x' });
    const messages = db.subscribe('*', { onStatus: (status) => statuses.push(status) });
    await db.set('read', 1);
    proxy.hold('back');
    const read = db.get('read');
    const lostWrite = getCode(db.set('k', 1));
    await eventually('the peer has applied the write', () => peer.has('k'));
    proxy.partition();
    expect(await lostWrite).toBe('OUTCOME_UNKNOWN');
    const waitingWrites = [db.set('k', 2), db.set('k', 3)];
    await peer.set('x', 'during the outage');
    proxy.heal();
    await Promise.all(waitingWrites);
    expect(await read).toBe(1);
    expect(await peer.get('k')).toBe(3);
    expect((await changes.next()).value).toMatchObject({ value: 'during the outage' });
    const message = messages.next();
    await eventually('the subscription has resumed', () => statuses.includes('gap'));
    expect(statuses).toEqual(['disconnected', 'reconnected', 'gap']);
    await peer.publish('news', 1);
    expect((await message).value).toMatchObject({ topic: 'news' });
  });

  test('with failFast, calls reject at once, while the client reconnects and its streams resume', async () => {
    const { peer, proxy, db } = await openThroughProxy({ failFast: true, timeoutMs: 600_000 });
    const changes = db.watch({ prefix: 'x' });
    await db.set('k', 1);
    proxy.partition();
    expect(await getCode(db.get('k'))).toBe('PEER_UNREACHABLE');
    expect(await getCode(db.set('k', 2))).toBe('PEER_UNREACHABLE');
    await peer.set('x', 1);
    proxy.heal();
    expect((await changes.next()).value).toMatchObject({ key: 'x' });
    expect(await db.get('k')).toBe(1);
  });

  test('calls reject after timeoutMs if the drop is silent', async () => {
    const { proxy, db } = await openThroughProxy({ timeoutMs: 2000 });
    proxy.hold('both');
    const calls = [db.get('other'), db.set('k', 1)].map(getCode);
    expect(await Promise.all(calls)).toEqual(['TIMEOUT', 'OUTCOME_UNKNOWN']);
  });

  test('a lock is kept across a reconnect, and lost if the peer stays unreachable', async () => {
    const { proxy, db } = await openThroughProxy({ failFast: true });
    await db.locks.request('job', { ttlMs: 3000 }, async (lock) => {
      proxy.partition();
      expect(await getCode(db.get('k'))).toBe('PEER_UNREACHABLE');
      proxy.heal();
      const { held } = await eventually('the client has reconnected', () => db.locks.query());
      expect(held).toMatchObject([{ fencingToken: lock.fencingToken }]);
      expect(lock.signal.aborted).toBe(false);
      proxy.partition();
      await eventually('the lock is lost', () => lock.signal.aborted);
      expect(lock.signal.reason).toMatchObject({ code: 'LOCK_LOST' });
    });
  });
});

test('a slow reader loses no feed items, and a watch that overflows offers a cursor', async () => {
  const peer = await openPeer();
  const db = fixture.track(await connect(peer.url));
  const feed = db.changes();
  const watch = db.watch();
  const keys = Array.from({ length: 70 }, (_, i) => `k${i}`);
  for (const key of keys) await db.set(key, 'x'.repeat(1_000_000));
  const seen = new Set<string>();
  for await (const { key } of feed) {
    if (key !== undefined) seen.add(key);
    if (seen.size === keys.length) break;
  }
  const error = await watch.toArray().catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'WATCH_OVERFLOW' });
  expect(error).toHaveProperty('details.cursor');
}, 60_000);

test('a batch above the message limit is rejected, and the connection stays open', async () => {
  const peer = await openPeer();
  const db = fixture.track(await connect(peer.url));
  const changes = db.watch();
  const rows = Array.from({ length: 18 }, (_, i) => [`k${i}`, 'x'.repeat(1_000_000)] as const);
  expect(await getCode(db.setMany(rows))).toBe('TOO_LARGE');
  await db.set('small', 1);
  expect((await changes.next()).value).toMatchObject({ key: 'small' });
});

test('connect rejects bad options, an absent peer, and a token without TLS', async () => {
  const peer = await openPeer();
  const { url } = peer;
  expect(await getCode(connect(url, { failFast: 'yes' } as never))).toBe('ARGUMENT_INVALID');
  expect(await getCode(connect(url, { tokne: 't' } as never))).toBe('ARGUMENT_INVALID');
  expect(await getCode(connect(url, { tls: { rejectUnauthorized: false } as never }))).toBe(
    'ARGUMENT_INVALID',
  );
  expect(await getCode(connect('http://db.invalid:3001', { token: 't' }))).toBe('ARGUMENT_INVALID');
  await peer.close();
  expect(await getCode(connect(url, { waitForReady: false }))).toBe('PEER_UNREACHABLE');
});

test('a peer refuses a client of the former protocol by name', async () => {
  const { url } = await openPeer();
  const socket = fixture.track(io(url, { auth: { values: 'stored', failover: true }, reconnection: false }));
  const refusal = await new Promise((resolve) => socket.once('connect_error', resolve));
  expect(refusal).toMatchObject({ data: { code: 'PROTOCOL_MISMATCH' } });
});

test('a client refuses a peer of the former protocol by name', async () => {
  const peer = fixture.track(new FakePeer());
  peer.limits = { messageBytes: 1e6, packetCalls: 32 };
  expect(await getCode(connect(await peer.listen()))).toBe('PROTOCOL_MISMATCH');
});

test('a field of the call header is not an option', async () => {
  const db = fixture.track(await connect((await openPeer()).url));
  for (const options of [{ notAfter: 1 }, { deadline: 1 }, { requires: 'leader' }]) {
    expect(await getCode(db.set('k', 1, options as never))).toBe('ARGUMENT_INVALID');
  }
});

test('connecting to a secure peer requires a trusted certificate and a token, whose grants are enforced', async () => {
  const peers = fixture.track(new PeerFixture(SECURE));
  const peer = await peers.open('a');
  const { token } = await peer.createToken('web', { grants: ['read,write default:web/*'] });
  const url = `127.0.0.1:${peer.port}`;
  const tls = { ca: peers.read(peer, 'certificate') };
  expect(await getCode(connect(`https://${url}`, { token }))).toBe('PEER_REFUSED');
  expect(await getCode(connect(url, { tls }))).toBe('UNAUTHENTICATED');
  const db = fixture.track(await connect(url, { token, tls }));
  await db.set('web/1', 1);
  expect(await db.getMany(['web/1'])).toEqual([1]);
  expect(await getCode(db.getMany(['web/1', 'secret']))).toBe('FORBIDDEN');
  const ended = getCode(db.watch({ prefix: 'web/' }).next());
  await db.get('web/1');
  await peer.revokeToken('web');
  expect(await ended).toBe('UNAUTHENTICATED');
  expect(await getCode(db.get('web/1'))).toBe('UNAUTHENTICATED');
});
