import { afterEach, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const buildBuckets = (count: number, bucket = {}) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`${i}`.padStart(64, 'b'), bucket]));

test('peers whose configs are at every limit join and replicate', async () => {
  const word = (n: number): string => `${n}`.padStart(63, 'w');
  const labels = Object.fromEntries(Array.from({ length: 16 }, (_, i) => [word(i), word(i)]));
  const on = Array.from({ length: 64 }, (_, i) => `${word(i)}=none`);
  const placed = Object.fromEntries(Array.from({ length: 31 }, (_, i) => [`placed${i}`, { on }]));
  const buckets = { ...buildBuckets(1020), ...placed };
  const config = { ...SECURE, cluster: '🐌'.repeat(64), labels, buckets };
  const one = await fixture.open('one', { ...config, name: '🦊'.repeat(64) });
  const two = await fixture.openInvited('two', one, { ...config, name: '🐺'.repeat(64) });
  await one.set('city', 'Lyon');
  expect(await eventually('the write arrives', () => two.get('city'))).toBe('Lyon');
}, 60_000);

test('a config is refused if its buckets do not fit beside the stored ones', async () => {
  const peer = await fixture.open('one');
  await peer.createBucket('orders', { shards: 4 });
  await peer.set('a', 1, { bucket: 'orders' });
  await eventually('all shards serve a scan', () => peer.keys({ bucket: 'orders' }).toArray());
  await peer.close();
  await expect(fixture.open('one', { buckets: buildBuckets(1018) })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('at most 1024'),
  });
  const reopened = await fixture.open('one', { buckets: buildBuckets(1017) });
  expect(await reopened.get('a', { bucket: 'orders' })).toBe(1);
}, 60_000);
