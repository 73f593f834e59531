/** Ephemeral keys whose host closes, crashes or is partitioned away. */
import { expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { flipBit } from '../../tools/flip-bit.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { EPHEMERAL, Mirror, waitForValue, withFixture } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

// Some tests start several processes in turn, and each start takes seconds on a busy machine.
jest.setTimeout(60_000);

const waitForState = (db: Database, key: string, state: string): Promise<boolean> =>
  eventually(`${key} is ${state}`, async () => {
    const { writes } = await db.explain(key);
    return writes[0]?.ephemeral?.state === state;
  });

test(
  'a closing peer releases its keys, except those that were overwritten',
  withFixture(async (fixture) => {
    const observer = await fixture.openPeer();
    const { peer } = await fixture.openBehindProxy(observer);
    const watch = new Mirror().follow(observer.watch());
    for (const key of ['gone', 'permanent', 'taken']) await peer.set(key, 1, { ...EPHEMERAL, tags: ['t'] });
    await watch.waitForKeys('gone', 'permanent', 'taken');
    await observer.touch('gone');
    await observer.set('permanent', 2);
    await observer.set('taken', 2, EPHEMERAL);
    const entry = await peer.entry('gone');
    expect(entry).toMatchObject({ ephemeral: true, tags: ['t'] });
    expect(entry).not.toHaveProperty('expiresAt');
    await peer.close();
    await waitForState(observer, 'gone', 'released');
    await watch.waitForKeys('permanent', 'taken');
    expect(await observer.getMany(['gone', 'permanent', 'taken'])).toEqual([undefined, 2, 2]);
  }),
);

test(
  'a partition hides keys from every kind of read, and they return when it heals',
  withFixture(async (fixture) => {
    const observer = await fixture.openPeer();
    const { peer: host, proxy } = await fixture.openBehindProxy(observer);
    const { peer: indirect } = await fixture.openBehindProxy(observer);
    const streams = [observer.watch(), indirect.watch(), observer.changes({ prefix: 'k', since: 'start' })];
    const mirrors = streams.map((stream) => new Mirror().follow(stream));
    for (const key of ['k', 'k-claimed', 'k-deleted']) await host.set(key, 1, EPHEMERAL);
    for (const mirror of mirrors) await mirror.waitForKeys('k', 'k-claimed', 'k-deleted');
    const snapshot = fixture.track(await observer.snapshot());
    const entry = await host.entry('k');
    const version = entry?.version;

    proxy.partition();
    for (const mirror of mirrors) await mirror.waitForKeys();
    await waitForState(observer, 'k', 'unreachable');
    expect(await observer.get('k')).toBeUndefined();
    expect(await snapshot.get('k')).toBe(1);
    expect(await host.get('k')).toBe(1);
    expect((await observer.keys().next()).done).toBe(true);
    expect((await observer.buckets())['default']).toMatchObject({ keys: 0 });
    await expect(observer.set('k', 2, { ifVersion: version })).rejects.toThrow('the key has no value');
    expect(await observer.touch('k')).toEqual({ found: false });
    await observer.set('k-claimed', 2, { ifVersion: null });
    expect(await observer.delete('k-deleted')).toMatchObject({ found: false });

    proxy.heal();
    for (const mirror of mirrors) await mirror.waitForKeys('k', 'k-claimed');
    await waitForValue(host, 'k-deleted', undefined);
    await waitForValue(host, 'k-claimed', 2);
    expect(await observer.entry('k')).toMatchObject({ version });
  }),
);

test(
  'a resumed feed learns of keys that were hidden or shown in the meantime',
  withFixture(async (fixture) => {
    const observer = await fixture.openPeer();
    const { peer: host, proxy } = await fixture.openBehindProxy(observer);
    await host.set('k', 1, EPHEMERAL);
    const mirror = new Mirror();
    const resumeAndExpect = async (db: Database, keys: readonly string[]): Promise<void> => {
      const feed = db.changes({ since: mirror.cursor || 'start' });
      await mirror.follow(feed).waitForKeys(...keys);
      await feed.return();
    };
    await resumeAndExpect(observer, ['k']);
    proxy.partition();
    await waitForValue(observer, 'k', undefined);
    await resumeAndExpect(observer, []);
    await resumeAndExpect(host, ['k']);
  }),
);

test(
  'other peers release the keys of a silent host, which recreates them if it returns',
  withFixture(async (fixture) => {
    const observer = await fixture.openPeer({ gossip: { evictAfterMs: 6_000 } });
    const { peer: host, proxy } = await fixture.openBehindProxy(observer);
    await host.set('k', 1, EPHEMERAL);
    await waitForValue(observer, 'k', 1);
    proxy.partition();
    await waitForState(observer, 'k', 'released');
    proxy.heal();
    await waitForValue(observer, 'k', 1);
  }),
);

test(
  'after kill -9, a new peer hides the keys, an export omits them, and the restarted host releases them',
  withFixture(async (fixture) => {
    const cluster = new Cluster();
    fixture.track({ close: () => cluster.stop() });
    const observer = await fixture.openPeer();
    const host = await cluster.start('host', { port: 0, peers: [observer.url] });
    await host.value('set', 'permanent', 1);
    await host.value('set', 'k', 1, EPHEMERAL);
    await waitForValue(observer, 'k', 1);
    const { stdout } = await cli(['--url', host.url, 'export', '-']);
    expect(stdout.includes('"permanent"')).toBe(true);
    expect(stdout.includes('"k"')).toBe(false);
    // Kill the process first, because `kill` closes the client's connection before it sends the signal.
    process.kill(host.pid as number, 'SIGKILL');
    await host.kill();
    await waitForState(observer, 'k', 'unreachable');
    const { peer: joined } = await fixture.openBehindProxy(observer);
    await waitForState(joined, 'k', 'unreachable');
    await host.start();
    expect((await host.call('get', 'k')).value).toBeNull();
    await eventually('k is released, or its tombstone is already collected', async () =>
      (await joined.explain('k')).writes.every(({ ephemeral }) => ephemeral?.state === 'released'),
    );
  }),
);

test(
  'a corrupt entry ends the watch when its host goes down, and does not crash the process',
  withFixture(async (fixture) => {
    const host = await fixture.openPeer();
    const dataDir = join(fixture.folder, 'other');
    const { peer: earlier } = await fixture.openBehindProxy(host, { dataDir });
    await host.set('k', 1, { ...EPHEMERAL, tags: ['Lyon'] });
    await waitForValue(earlier, 'k', 1);
    await earlier.set('other', 1, { tags: ['t'] });
    // After a restart, the peer reads entries from the disk. It caches only the last one.
    await earlier.close();
    // The long interval keeps the tombstone collector from finding the corruption first.
    const gossip = { durableWatermarkIntervalMs: 600_000 };
    const { peer, proxy } = await fixture.openBehindProxy(host, { dataDir, gossip });
    await waitForValue(peer, 'k', 1);
    await eventually('k is indexed', async () => (await peer.buckets())['default']?.keys === 2);
    await peer.entry('other');
    const changes = peer.watch().toArray();
    flipBit(dataDir, 'Lyon');
    proxy.partition();
    await expect(changes).rejects.toMatchObject({ code: 'DISK_FAILED' });
  }),
);
