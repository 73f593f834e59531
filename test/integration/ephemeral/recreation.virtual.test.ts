/** A reconnecting client recreates its ephemeral keys, but never one that a user has deleted meanwhile. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import type { Database, Peer } from '../../../src/index.ts';
import { createStamp, stampToText } from '../../../src/model/timestamp.ts';
import { eventually } from '../../tools/eventually.ts';
import { callForError, callForValue, connect as connectSocket } from '../../tools/socket-client.ts';
import { EPHEMERAL, type Fixture, waitForValue, withFixture } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const openDurable = (fixture: Fixture): Promise<Peer> =>
  fixture.openPeer({ dataDir: join(fixture.folder, 'peer'), gossip: { durableWatermarkIntervalMs: 1_000 } });

const waitForCollection = (db: Database, key: string): Promise<boolean> =>
  eventually(`the tombstone of ${key} is collected`, async () => (await db.explain(key)).writes.length === 0);

/** Writes a key over a connection that then closes. Returns the options of its recreation. */
async function writeAndLeave(peer: Peer, key: string): Promise<{ restores: string }> {
  const socket = await connectSocket(peer.url);
  const { restoreToken } = (await callForValue(socket, 'set', key, 1, EPHEMERAL)) as { restoreToken: string };
  socket.close();
  await waitForValue(peer, key, undefined);
  return { ...EPHEMERAL, restores: restoreToken };
}

test(
  'every kind of delete holds, although its tombstone is collected before the client returns',
  withFixture(async (fixture) => {
    const peer = await openDurable(fixture);
    const { db, proxy, warnings } = await fixture.connect(peer);
    const deleted = ['deleted', 'cleared', 'by-tag', 'by-prefix'];
    for (const key of [...deleted, 'kept']) await db.set(key, 1, { ...EPHEMERAL, tags: [key] });
    proxy.partition();
    await waitForValue(peer, 'kept', undefined);
    await peer.delete('deleted');
    await peer.clear({ prefix: 'cleared' });
    await peer.invalidate({ tag: 'by-tag' });
    await peer.invalidate({ prefix: 'by-prefix' });
    for (const key of deleted) await waitForCollection(peer, key);
    proxy.heal();
    // The client recreates its keys in order, so `kept` returns last.
    await waitForValue(peer, 'kept', 1);
    expect(await peer.keys().toArray()).toEqual(['kept']);
    await eventually('the client reports the lost keys', () => warnings.length === deleted.length);
    expect(warnings.map(({ details }) => details?.['key'])).toEqual(deleted);
  }),
);

test(
  'a delete holds against a later release from a host that had not received it',
  withFixture(async (fixture) => {
    const deleter = await openDurable(fixture);
    const config = { dataDir: join(fixture.folder, 'host'), gossip: { durableWatermarkIntervalMs: 1_000 } };
    const { peer: host, proxy: link } = await fixture.openBehindProxy(deleter, config);
    await eventually('both peers are members', async () => {
      const { placement } = await deleter.showBucket('default');
      return placement[0]?.holders.length === 2;
    });
    const { db, proxy } = await fixture.connect(host);
    for (const key of ['deleted', 'kept']) await db.set(key, 1, EPHEMERAL);
    await waitForValue(deleter, 'kept', 1);
    link.partition();
    await deleter.delete('deleted');
    proxy.partition();
    await waitForValue(host, 'kept', undefined);
    link.heal();
    await waitForCollection(host, 'deleted');
    proxy.heal();
    await waitForValue(host, 'kept', 1);
    expect(await host.get('deleted')).toBeUndefined();
  }),
);

test(
  'a key does not return into a bucket that was deleted and created again',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db, proxy } = await fixture.connect(peer);
    await peer.createBucket('tenant');
    await db.bucket('tenant').set('k', 1, EPHEMERAL);
    await db.set('kept', 1, EPHEMERAL);
    proxy.partition();
    await waitForValue(peer, 'kept', undefined);
    await peer.deleteBucket('tenant');
    await peer.createBucket('tenant');
    proxy.heal();
    await waitForValue(peer, 'kept', 1);
    expect(await peer.bucket('tenant').get('k')).toBeUndefined();
  }),
);

test(
  'a peer that joins after the collection recreates a released key, but not a deleted one',
  withFixture(async (fixture) => {
    const first = await openDurable(fixture);
    const kept = await writeAndLeave(first, 'kept');
    const deleted = await writeAndLeave(first, 'deleted');
    await first.delete('deleted');
    await waitForCollection(first, 'deleted');
    const joined = await fixture.openPeer({ peers: [first.url] });
    await joined.whenReady();
    const socket = fixture.track(await connectSocket(joined.url));
    expect(await callForError(socket, 'set', 'deleted', 1, deleted)).toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    await callForValue(socket, 'set', 'kept', 1, kept);
    await waitForValue(first, 'kept', 1);
  }),
);

test(
  'the cluster removes a deleted key that a peer without its data has restored',
  withFixture(async (fixture) => {
    const first = await openDurable(fixture);
    const recreateOptions = await writeAndLeave(first, 'k');
    await first.delete('k');
    await waitForCollection(first, 'k');
    const empty = await fixture.openPeer();
    const socket = fixture.track(await connectSocket(empty.url));
    await callForValue(socket, 'set', 'k', 1, recreateOptions);
    await first.addPeer(empty.url);
    await waitForValue(empty, 'k', undefined);
    expect(await first.get('k')).toBeUndefined();
  }),
);

test(
  'a peer that lacks a key delays its recreation while its clock is behind',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const socket = fixture.track(await connectSocket(peer.url));
    const futureStamp = createStamp(Date.now() + 50_000);
    const writerId = 'w'.repeat(21);
    const write = `${stampToText(futureStamp)}:${writerId}.1`;
    const forgedToken = `default~${write}~${write}`;
    const recreateOptions = { ...EPHEMERAL, restores: forgedToken };
    expect(await callForError(socket, 'set', 'k', 1, recreateOptions)).toMatchObject({ code: 'CATCHING_UP' });
  }),
);
