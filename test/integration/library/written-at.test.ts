import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

test('a late peer, its HTTP API and a cache report when the value was written', async () => {
  await using fixture = new PeerFixture();
  let aheadMs = 0;
  const clock = (): number => Date.now() + aheadMs;
  const writer = await fixture.openWith({}, { clock });
  await writer.set('city', 'Lyon');
  const { writtenAt = NaN } = (await writer.entry('city')) ?? {};
  expect(writtenAt).toBeLessThanOrEqual(Date.now());
  aheadMs = 2000;
  await writer.touch('city', { ttlMs: 60_000 });

  const reader = await fixture.openWith({ peers: [writer.url] }, { clock });
  await reader.whenSynced();
  expect(await reader.entry('city')).toMatchObject({ writtenAt });
  const response = await fetch(`${reader.url}/key/city`);
  expect(await response.json()).toMatchObject({ writtenAt });
  const cached = fixture.track(await connect(reader.url, { cache: [{ prefix: '' }] }));
  await eventually('the cache serves the key', async () => {
    await cached.get('city');
    return cached.cacheStats().some(({ hits }) => hits > 0);
  });
  expect(await cached.entry('city')).toMatchObject({ writtenAt });
});
