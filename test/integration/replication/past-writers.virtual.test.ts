import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { createHistory } from '../../tools/create-history.ts';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** A full version vector with this many writer ids takes 50 KB. */
const WRITERS = 2000;

async function readFeed(peer: Peer, since: string): Promise<{ keys: string[]; cursor: string }> {
  const keys: string[] = [];
  for await (const item of peer.changes({ since })) {
    if ('upToDate' in item) return { keys, cursor: item.cursor ?? '' };
    keys.push(item.key);
  }
  throw new Error('the feed has ended');
}

const fixture = new PeerFixture();

describe('peers with thousands of past writers', () => {
  beforeEach(async () => {
    await createHistory(join(fixture.folder, 'a'), { writers: WRITERS, writes: WRITERS, compact: true });
  });
  afterEach(() => fixture.close());

  function start(name: string): Promise<Peer> {
    const gossip = { discovery: false, durableWatermarkIntervalMs: 50 };
    return fixture.openWith({ dataDir: join(fixture.folder, name), log: { level: 'fatal' }, gossip });
  }

  const waitForKey = (peer: Peer, key: string): Promise<unknown> =>
    eventually(
      `${key} has arrived`,
      async () => (await peer.get(key)) !== undefined && (await peer.status()).inSync,
    );

  test('issue a short cursor that works on another peer, even after that peer restarts', async () => {
    const a = await start('a');
    const b = await start('b');
    const { cursor } = await readFeed(a, 'start');
    expect(cursor.length).toBeLessThan(100);
    await a.set('later', 1);
    await b.addPeer(a.url);
    await waitForKey(b, 'later');
    expect((await readFeed(b, cursor)).keys).toEqual(['later']);
    await Promise.all([a.close(), b.close()]);
    const restarted = await start('b');
    expect((await readFeed(restarted, cursor)).keys).toEqual(['later']);
  });

  test('reconnect and report their status without sending the full list of writers', async () => {
    const a = await start('a');
    const first = await start('b');
    await first.addPeer(a.url);
    await waitForKey(first, 'job0');
    await first.removePeer(a.url);
    await first.close();
    const b = await start('b');
    const proxy = await Proxy.to(a.port);
    fixture.track(proxy);
    await Promise.all([a.set('from a', 1), b.set('from b', 1)]);
    await b.addPeer(`127.0.0.1:${proxy.port}`);
    await Promise.all([waitForKey(a, 'from b'), waitForKey(b, 'from a')]);
    expect(proxy.bytes).toBeLessThan(15_000);
    const writersAtA = (await a.status()).buckets['default']?.writers;
    const writersAtB = (await b.status()).buckets['default']?.writers;
    expect(writersAtA).toEqual(writersAtB);
    expect(writersAtA?.count).toBe(WRITERS + 2);
    expect(JSON.stringify(await a.status()).length).toBeLessThan(3000);
  });
});
