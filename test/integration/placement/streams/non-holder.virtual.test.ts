import { describe, expect, jest, test } from '@jest/globals';
import { type Peer, RumeurError } from '../../../../src/index.ts';
import { OriginChannel } from '../../../../src/services/placement/forwarding/origin-channel.ts';
import { HOLDER_WAIT } from '../../../../src/services/watch/routed-streams.ts';
import { EPHEMERAL, readTableSize } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { type PlacementFixture, Recorder, waitForHolders, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Starts a peer for each name, with the label `name`, and creates `orders` on the given holders. */
async function startCluster(fixture: PlacementFixture, names: string[], holders: string[]): Promise<Peer[]> {
  const peers: Peer[] = [];
  for (const name of names) peers.push(await fixture.start(name, peers[0], { labels: { name } }));
  await peers[0]?.createBucket('orders', { on: holders.map((name) => `name=${name}`) });
  for (const peer of peers) await waitForHolders(peer, 'orders', holders);
  return peers;
}

const waitForPresence = (peer: Peer, value: unknown): Promise<boolean> =>
  eventually(
    `presence is ${String(value)}`,
    async () => (await peer.bucket('orders').get('presence')) === value,
  );

describe('streams and ephemeral keys of a placed bucket', () => {
  test(
    'watches and feeds work through a non-holder, and survive the holder that they read',
    withPeers(async (fixture) => {
      const [a, b, other] = (await startCluster(fixture, ['a', 'b', 'c'], ['a', 'b'])) as [Peer, Peer, Peer];
      const orders = other.bucket('orders');
      // Two peers that dial each other at once close one link, which can lose the reply to a forwarded write.
      await eventually('both holders have a key', () => orders.set('old', 0, { acks: 2, timeoutMs: 20_000 }));
      const { db } = await fixture.connect(other);
      const feeds = [other, db].map(
        (reader) => new Recorder(reader.bucket('orders').changes({ since: 'start' })),
      );
      const watches = [other, db].map((reader) => new Recorder(reader.bucket('orders').watch()));
      await eventually('the watches have started', async () => {
        await orders.set('new', 1);
        return watches.every(({ values }) => values.has('new'));
      });
      for (const feed of feeds) await feed.waitForKeys('new', 'old');
      const http = await fetch(`${other.url}/changes?bucket=orders&since=start`);
      const body = http.body?.getReader();
      const firstChunk = await body?.read();
      expect(Buffer.from(firstChunk?.value as Uint8Array).toString()).toContain('"key":"old"');
      await body?.cancel();

      const isAUsed = (await readTableSize(a, 'watches')) !== 0;
      const used = isAUsed ? a : b;
      const spare = isAUsed ? b : a;
      await used.close();
      await spare.bucket('orders').set('later', 2);
      for (const watch of watches) await watch.waitForKeys('later', 'new');
      for (const feed of feeds) await feed.waitForKeys('later', 'new', 'old');

      const wait = jest.replaceProperty(HOLDER_WAIT, 'maxMs', 1000);
      await spare.close();
      const error = { code: 'BUCKET_UNAVAILABLE', details: { cursor: expect.any(String) } };
      for (const stream of [...feeds, ...watches]) expect(await stream.waitForError()).toMatchObject(error);
      wait.restore();
    }),
    60_000,
  );

  test(
    'streams, sessions and ephemeral keys continue across a handover',
    withPeers(async (fixture) => {
      const [a, b] = (await startCluster(fixture, ['a', 'b'], ['a'])) as [Peer, Peer];
      const { db } = await fixture.connect(a);
      const streams = [a.bucket('orders').watch(), a.bucket('orders').changes()].map(
        (stream) => new Recorder(stream),
      );
      await db.bucket('orders').set('presence', 1, EPHEMERAL);
      // This key keeps the host live, so that only a release can remove the other one.
      await a.set('host', 1, EPHEMERAL);
      for (const stream of streams) await stream.waitForKeys('presence');

      await a.updateBucket('orders', { on: ['name=b'] });
      await waitForHolders(a, 'orders', ['b']);
      await db.bucket('orders').set('after', 2);
      expect(await b.session(db.sessionToken()).bucket('orders').get('after')).toBe(2);
      for (const stream of streams) await stream.waitForKeys('after', 'presence');

      await db.close();
      for (const stream of streams) await stream.waitForKeys('after');
    }),
    60_000,
  );

  test(
    'a forwarded ephemeral key outlives a holder, and ends with its owner',
    withPeers(async (fixture) => {
      const [a, b, host] = (await startCluster(fixture, ['a', 'b', 'c'], ['a', 'b'])) as [Peer, Peer, Peer];
      const { db } = await fixture.connect(host);
      for (const key of ['presence', 'replaced']) {
        await db.bucket('orders').set(key, 1, { ...EPHEMERAL, acks: 2, timeoutMs: 20_000 });
      }
      await host.bucket('orders').set('embedded', 1, EPHEMERAL);
      await a.bucket('orders').set('replaced', 2);
      await eventually(
        'the host forgets the replaced key',
        async () => (await readTableSize(host, 'ephemeral_keys')) === 2,
      );
      await a.close();
      await waitForPresence(b, 1);

      await db.close();
      await eventually(
        'the host has released the key',
        async () => (await readTableSize(host, 'ephemeral_keys')) === 1,
      );
      await waitForPresence(b, undefined);
      expect(await b.bucket('orders').get('replaced')).toBe(2);
    }),
    60_000,
  );

  test(
    'the host releases an ephemeral key whose forwarded write had an unknown outcome',
    withPeers(async (fixture) => {
      const [holder, host] = (await startCluster(fixture, ['a', 'b'], ['a'])) as [Peer, Peer];
      // This key keeps the host's heartbeats going, so only a release can remove the other key.
      await host.set('other', 1, EPHEMERAL);
      const { db } = await fixture.connect(host);
      await eventually('the host forwards writes', () => db.bucket('orders').set('first', 1));
      const spy = jest.spyOn(OriginChannel.prototype, 'call');
      spy.mockImplementationOnce(async function (this: OriginChannel, ...call) {
        // Make the real call, so that the write takes effect although it reports an error.
        spy.mockRestore();
        await this.call(...call);
        throw new RumeurError('OUTCOME_UNKNOWN', 'the bucket moved while the write waited for its acks');
      });
      const write = db.bucket('orders').set('presence', 1, EPHEMERAL);
      await expect(write).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
      await waitForPresence(holder, 1);
      await db.close();
      await waitForPresence(holder, undefined);
    }),
    60_000,
  );
});
