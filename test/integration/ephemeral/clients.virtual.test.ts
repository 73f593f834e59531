/** Ephemeral keys of remote clients, and the requests that are rejected. */
import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { callForError, callForValue, connect as connectSocket } from '../../tools/socket-client.ts';
import { EPHEMERAL, Mirror, readTableSize, waitForValue, withFixture } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test(
  'the keys of an unresponsive client disappear, and return when it reconnects',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db, proxy } = await fixture.connect(peer);
    const watch = new Mirror().follow(peer.watch());
    await db.set('k', 1, { ...EPHEMERAL, ttlMs: 600_000, tags: ['t'] });
    await watch.waitForKeys('k');
    proxy.hold('both');
    await watch.waitForKeys();
    proxy.partition();
    proxy.heal();
    await watch.waitForKeys('k');
    expect(await peer.entry('k')).toMatchObject({ tags: ['t'], expiresAt: expect.any(Number) });
    await db.close();
    await watch.waitForKeys();
    expect(await readTableSize(peer, 'ephemeral_keys')).toBe(0);
  }),
);

test(
  'a client does not recreate a key whose tombstone was collected while it was connected',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer({
      gossip: { durableWatermarkIntervalMs: 1_000, evictAfterMs: 6_000 },
    });
    const { db, proxy } = await fixture.connect(peer);
    for (const key of ['deleted', 'kept']) await db.set(key, 1, EPHEMERAL);
    await peer.delete('deleted');
    await eventually(
      'the tombstone is collected',
      async () => (await peer.explain('deleted')).writes.length === 0,
    );
    proxy.partition();
    await waitForValue(peer, 'kept', undefined);
    proxy.heal();
    await waitForValue(peer, 'kept', 1);
    expect(await peer.get('deleted')).toBeUndefined();
  }),
);

test(
  'a cluster client moves its keys to another peer when their host closes',
  withFixture(async (fixture) => {
    const observer = await fixture.openPeer();
    const hosts = [
      await fixture.openPeer({ peers: [observer.url] }),
      await fixture.openPeer({ peers: [observer.url] }),
    ];
    const endpointUrls = hosts.map(({ url }) => url);
    const db = fixture.track(await connect({ endpoints: endpointUrls, discover: false }));
    const findHost = async () => {
      const { writes } = await observer.explain('k');
      const ephemeral = writes[0]?.ephemeral;
      if (ephemeral?.state !== 'live') return undefined;
      return hosts.find(({ id }) => id === ephemeral.host.id);
    };
    await db.set('k', 1, EPHEMERAL);
    const first = await eventually('the key has a host', findHost);
    await first?.close();
    await eventually('the key has moved', async () => {
      const host = await findHost();
      return host !== undefined && host !== first;
    });
    await db.close();
    await waitForValue(observer, 'k', undefined);
  }),
);

test(
  'a plain Socket.IO client moves its key to another peer',
  withFixture(async (fixture) => {
    const first = await fixture.openPeer();
    const { peer: second } = await fixture.openBehindProxy(first);
    const old = fixture.track(await connectSocket(first.url));
    const next = fixture.track(await connectSocket(second.url));
    const written = (await callForValue(old, 'set', 'k', 1, EPHEMERAL)) as Record<string, string>;
    const recreateOptions = { ...EPHEMERAL, restores: written['restoreToken'] };
    await eventually('the second peer accepts the recreation', () =>
      callForValue(next, 'set', 'k', 1, recreateOptions),
    );
    old.close();
    await eventually(
      'the first peer hosts no key',
      async () => (await readTableSize(first, 'ephemeral_keys')) === 0,
    );
    await waitForValue(first, 'k', 1);
    expect(await callForError(next, 'set', 'k', 1, { ...EPHEMERAL, restores: 'x' })).toMatchObject({
      code: 'ARGUMENT_INVALID',
    });
    next.close();
    await waitForValue(first, 'k', undefined);
  }),
);

test(
  'HTTP, batches and other policies reject ephemeral keys, and a TTL ends one',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer({
      buckets: { default: { policy: 'lww' }, first: { policy: 'fww' } },
    });
    const response = await fetch(`${peer.url}/key/k?ephemeral=true`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '1',
    });
    expect(response.status).toBe(400);
    expect(await response.text()).toContain('lasting');
    await expect(peer.setMany([['k', 1]], EPHEMERAL as object)).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
    });
    await expect(peer.bucket('first').set('k', 1, EPHEMERAL)).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
    await peer.set('k', 1, { ...EPHEMERAL, ttlMs: 50 });
    await eventually('the key is forgotten', async () => (await readTableSize(peer, 'ephemeral_keys')) === 0);
  }),
);

test(
  'a token that may only write one prefix keeps its keys across a restart of the peer',
  withFixture(async (fixture) => {
    const peers = fixture.track(new PeerFixture(SECURE));
    const peer = await peers.open('a');
    const { token } = await peer.createToken('app', { grants: ['write default:online/*'] });
    const db = fixture.track(await connect(`127.0.0.1:${peer.port}`, { token }));
    await expect(db.set('other', 1, EPHEMERAL)).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await db.set('online/a', 1, EPHEMERAL);
    await peer.close();
    const restarted = await peers.open('a', { port: peer.port });
    await waitForValue(restarted, 'online/a', 1);
  }),
);

test(
  'a reconnect does not recreate a key that the client tried to delete during the outage',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db, proxy } = await fixture.connect(peer);
    for (const key of ['deleted', 'kept']) await db.set(key, 1, EPHEMERAL);
    proxy.partition();
    await waitForValue(peer, 'kept', undefined);
    await expect(db.get('kept')).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
    await expect(db.delete('deleted')).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
    proxy.heal();
    await waitForValue(peer, 'kept', 1);
    expect(await peer.get('deleted')).toBeUndefined();
  }),
);

test(
  'an idempotency key is rejected, because a retry over a new connection would succeed without a key',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db } = await fixture.connect(peer);
    await expect(db.set('k', 1, { ...EPHEMERAL, idempotencyKey: 'once' })).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
    });
  }),
);
