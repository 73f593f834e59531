import { describe, expect, jest, test } from '@jest/globals';
import type { Database, Peer } from '../../../../src/index.ts';
import { HOLDER_WAIT } from '../../../../src/services/watch/routed-streams.ts';
import { EPHEMERAL, readTableSize } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { type PlacementFixture, Recorder, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const listKeys = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

/** Waits until each shard has one serving copy, and each peer has a shard. */
const waitForLayout = (peers: readonly Peer[]): Promise<boolean> =>
  eventually(
    'the shards have moved',
    async () => {
      const views = await Promise.all(peers.map((peer) => peer.showBucket('events')));
      return views.every(({ placement }) => {
        const shardStates = placement.map(({ holders }) => holders.map(({ state }) => state).join());
        if (shardStates.some((states) => states !== 'serving')) return false;
        const holderNames = new Set(placement.map(({ holders }) => holders[0]?.name));
        return holderNames.size === peers.length;
      });
    },
    { withinMs: 60_000, everyMs: 100 },
  );

async function startPair(fixture: PlacementFixture, shards: number): Promise<[Peer, Peer]> {
  const a = await fixture.start('a');
  const b = await fixture.start('b', a);
  await a.createBucket('events', { shards, replicas: 1 });
  await waitForLayout([a, b]);
  return [a, b];
}

const setAll = (db: Database, keys: readonly string[]): Promise<unknown> =>
  Promise.all(keys.map((key) => db.bucket('events').set(key, 1)));

describe('a sharded bucket', () => {
  test(
    'has one feed, whose cursor works at any peer while shards move',
    withPeers(async (fixture) => {
      const [a, b] = await startPair(fixture, 6);
      const old = listKeys('old', 30);
      const added = listKeys('added', 30);
      const later = listKeys('later', 30);
      await setAll(a, old);
      const { db } = await fixture.connect(b);
      const stream = db.bucket('events').changes({ since: 'start' });
      const first = new Recorder(stream);
      await eventually('the feed is up to date', () => first.items.some(({ upToDate }) => upToDate));
      expect(first.values.size).toBe(old.length);
      await stream.return();
      await eventually('the pulls have ended', async () => (await readTableSize(b, 'pulled_feeds')) === 0);
      expect(encodeURIComponent(first.cursor)).toBe(first.cursor);

      const watch = new Recorder(a.bucket('events').watch());
      const tagged = new Recorder(a.bucket('events').changes({ prefix: '{user}' }));
      await setAll(a, added);
      await db.bucket('events').set('presence', 1, EPHEMERAL);
      const c = await fixture.start('c', a);
      await waitForLayout([a, b, c]);
      await setAll(c, later);
      const resumed = new Recorder(c.bucket('events').changes({ since: first.cursor }));
      for (const reader of [watch, resumed]) await reader.waitForKeys(...added, ...later, 'presence');

      await db.close();
      await c.bucket('events').set('later0', 2, { ttlMs: 50 });
      for (const reader of [watch, resumed]) await reader.waitForKeys(...added, ...later.slice(1));
      const truncatedCursor = first.cursor.slice(0, -4);
      const http = await fetch(`${b.url}/changes?bucket=events&since=${truncatedCursor}`);
      expect(await http.json()).toMatchObject({ code: 'ARGUMENT_INVALID' });

      await eventually('the feed of one shard has started', () => tagged.cursor);
      // The cursor starts with the bucket's name, its id and the number of the shard.
      expect(tagged.cursor).toMatch(/^events![a-z0-9]+\.\d~/);

      const wait = jest.replaceProperty(HOLDER_WAIT, 'maxMs', 1000);
      await b.close();
      const details = { cursor: expect.stringMatching(/^events![a-z0-9]+~/) };
      expect(await watch.waitForError()).toMatchObject({ code: 'BUCKET_UNAVAILABLE', details });
      wait.restore();
    }),
    120_000,
  );

  test(
    'keeps a session token short, although no peer holds all shards',
    withPeers(async (fixture) => {
      const [a, b] = await startPair(fixture, 64);
      const session = a.session();
      const keys = listKeys('key', 400);
      await setAll(session, keys);
      expect(session.sessionToken().length).toBeLessThanOrEqual(2000);
      const later = b.session(session.sessionToken()).bucket('events');
      expect(await later.getMany(keys)).toEqual(keys.map(() => 1));
    }),
    120_000,
  );
});
