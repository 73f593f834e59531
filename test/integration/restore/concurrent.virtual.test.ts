import { afterEach, expect, test } from '@jest/globals';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { restore, saveBackup } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new PeerFixture(buildFastDefaults());
afterEach(() => cluster.close());

test('peers that restore a backup before they meet each other and the original hold each value once', async () => {
  const buckets = {
    once: { policy: 'fww' },
    carts: { policy: 'siblings' },
    hits: { policy: 'counter' },
    sets: { policy: 'set' },
  } as const;
  const carts = { bucket: 'carts' };
  const origin = await cluster.open('origin', { buckets });
  for (const bucket of ['default', 'once', 'carts']) await origin.set('k', 'v', { bucket });
  await origin.incr('k', 100, { bucket: 'hits' });
  await origin.sadd('k', ['m'], { bucket: 'sets' });
  await origin.set('several', 'first', carts);
  const first = await origin.siblings('several', carts);
  for (const value of ['x', 'y', 'x']) {
    await origin.set('several', value, { ...carts, context: first.context as string });
  }
  const file = await saveBackup(origin, cluster.folder);
  const others = await Promise.all(['a', 'b'].map((name) => cluster.open(name, { buckets })));
  for (const peer of others) {
    expect(await restore(peer, file)).toMatchObject({ created: 6 });
    await peer.addPeer(origin.url);
    await waitUntilLinked(peer, origin);
  }

  expect(await origin.get('k', { bucket: 'hits' })).toBe(100);
  expect(await origin.entry('k', carts)).not.toHaveProperty('siblings');
  expect((await origin.status()).buckets['carts']?.conflicts).toBe(1);
  const { values, context } = await origin.siblings('several', carts);
  expect(values.map(({ value }) => value)).toEqual(['x', 'y', 'x']);
  expect(await restore(origin, file, '--mode', 'replace')).toMatchObject({ unchanged: 6 });
  const laterFile = await saveBackup(origin, cluster.folder);
  expect(await restore(origin, laterFile)).toMatchObject({ unchanged: 6 });
  await origin.set('several', 'merged', { ...carts, context: context as string });
  expect((await origin.siblings('several', carts)).values).toHaveLength(1);
}, 90_000);
