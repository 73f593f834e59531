import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();

/**
 * A store belongs to one cluster, and each of its buckets has a fixed policy. A peer whose config names a
 * different cluster or policy would misinterpret the stored data.
 */
describe('a config that contradicts the stored data', () => {
  let peer: Peer | undefined;
  beforeEach(async () => {
    peer = await open('counter', 'shop');
    await peer.incr('n', 3, { bucket: 'c' });
    for (let i = 0; i < 20; i++) await peer.set(`key ${i}`, i);
    await peer.close();
  });
  afterEach(() => fixture.close());

  const open = (policy: 'counter' | 'lww', cluster: string): Promise<Peer> =>
    fixture.openWith({ dataDir: fixture.folder, cluster, buckets: { c: { policy } } });

  async function expectRefusals(): Promise<void> {
    await expect(open('lww', 'shop')).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(/'c' has the policy "lww" in the config, but .* written with "counter"/),
    });
    await expect(open('counter', 'other')).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(/config is 'other', but the data in .* belongs to cluster 'shop'/),
    });
  }

  test('is rejected, and no data is lost', async () => {
    await expectRefusals();
    peer = await open('counter', 'shop');
    expect(await peer.get('n', { bucket: 'c' })).toBe(3);
  });

  test('is also rejected when the store is corrupt and must be salvaged', async () => {
    const log = join(fixture.folder, '1.log');
    const bytes = readFileSync(log);
    const middle = Math.floor(bytes.length / 2);
    // Invert one byte.
    bytes[middle] = (bytes[middle] ?? 0) ^ 255;
    writeFileSync(log, bytes);
    await expectRefusals();
    const again = await open('counter', 'shop');
    peer = again;
    await eventually('the data is restored', async () => (await again.get('n', { bucket: 'c' })) === 3);
  });
});
