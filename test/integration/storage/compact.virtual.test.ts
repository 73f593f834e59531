import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

test.each(['running', 'stopped'])(
  'compact frees disk space of a %s peer and keeps all its data',
  async (state) => {
    const [port] = await findFreePorts(1);
    const peer = await cluster.start('one', { port });
    const rows = Array.from({ length: 100 }, (_, i) => [`k${i}`, 'x'.repeat(20_000)]);
    await peer.value('setMany', rows);
    await peer.value(
      'setMany',
      rows.map(([key]) => [key, 'small']),
    );
    const { id, disk } = await peer.status();
    expect(disk).toMatchObject({ state: 'ok' });
    expect(disk?.freeBytes).toBeGreaterThan(1_000_000);
    if (state === 'stopped') await peer.kill('SIGTERM');
    const { code, stdout } = await peer.cli('compact', '--json');
    expect(code).toBe(0);
    const { before, after } = JSON.parse(stdout) as Record<string, { fileBytes: number }>;
    expect(before?.fileBytes).toBeGreaterThan(2_000_000);
    expect(after?.fileBytes).toBeLessThan(500_000);
    expect((await peer.cli('compact')).stdout).toMatch(/^OK \d.* kB before, .* kB now\n$/);
    if (state === 'running') await peer.kill('SIGKILL');
    await peer.start();
    expect(peer.id).toBe(id);
    expect(await peer.get('k99')).toBe('small');
    expect(await peer.value('keys')).toHaveLength(100);
  },
);

test.each(['clear', 'deleteBucket'])(
  'an idle peer frees its disk after %s, and reports the size of its files',
  async (action) => {
    await using fixture = new PeerFixture();
    const peer = await fixture.open('one');
    const folder = join(fixture.folder, 'one');
    await peer.createBucket('large');
    await peer.set('kept', 1);
    for (let i = 0; i < 20; i++) await peer.set(`k${i}`, 'x'.repeat(1_000_000), { bucket: 'large' });
    if (action === 'clear') await peer.clear({ all: true, bucket: 'large' });
    else await peer.deleteBucket('large');
    await eventually('the files are small, and have the reported size', async () => {
      const { disk } = await peer.status();
      const names = readdirSync(folder).filter((name) => name.endsWith('.log'));
      const bytes = names.reduce((sum, name) => sum + statSync(join(folder, name)).size, 0);
      return bytes < 9_000_000 && bytes === disk?.fileBytes;
    });
    await peer.close();
    const restarted = await fixture.open('one');
    expect(await restarted.get('kept')).toBe(1);
  },
);
