import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Peer } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';

/** Data belongs to one cluster, and each bucket of it has one policy: what a config says beside that would falsify it. */
describe('a config that says other than its data', () => {
  let dataDir: string;
  let peer: Peer | undefined;
  beforeEach(async () => {
    dataDir = mkdtempSync(join(tmpdir(), 'rumeur-terms-'));
    peer = await open('counter', 'shop');
    await peer.incr('n', 3, { bucket: 'c' });
    for (let i = 0; i < 20; i++) await peer.set(`key ${i}`, i);
    await peer.close();
  });
  afterEach(async () => {
    await peer?.close();
    rmSync(dataDir, { recursive: true, force: true });
  });

  const open = (policy: 'counter' | 'lww', cluster: string): Promise<Peer> =>
    Peer.open({ port: 0, dataDir, cluster, buckets: { c: { policy } }, log: { level: 'silent' } });

  async function expectRefusals(): Promise<void> {
    await expect(open('lww', 'shop')).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(/bucket 'c' the policy "lww", and its data in .* has "counter"/),
    });
    await expect(open('counter', 'other')).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(/says cluster 'other', and the data in .* belongs to cluster 'shop'/),
    });
  }

  test('is refused, and nothing is lost', async () => {
    await expectRefusals();
    peer = await open('counter', 'shop');
    expect(await peer.get('n', { bucket: 'c' })).toBe(3);
  });

  test('is refused too where the data is damaged, and has to be put back', async () => {
    const log = join(dataDir, '1.log');
    const bytes = readFileSync(log);
    const middle = bytes.length >> 1;
    bytes[middle] = (bytes[middle] ?? 0) ^ 255;
    writeFileSync(log, bytes);
    await expectRefusals();
    const again = (peer = await open('counter', 'shop'));
    await eventually('it is back', async () => (await again.get('n', { bucket: 'c' })) === 3);
  });
});
