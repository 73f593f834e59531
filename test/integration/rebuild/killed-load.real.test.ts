import { afterEach, expect, test } from '@jest/globals';
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { takeBackup } from '../../tools/backup.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Cluster } from '../../tools/test-peer.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const cluster = new Cluster();
afterEach(() => cluster.stop());

test('after kill -9 during the load, the peer starts only with the flag, and then has all keys', async () => {
  const source = await fixture.openWith({ cluster: TEST_CLUSTER });
  for (let at = 0; at < 100_000; at += 1000) {
    const rows = Array.from({ length: 1000 }, (_, i) => [`key ${at + i}`, i] as const);
    await source.setMany(rows);
  }
  const file = join(cluster.folder, 'one.backup');
  writeFileSync(file, await takeBackup(source));
  const peer = cluster.configure('p', { port: 0, storage: 'disk' });
  peer.env = { RUMEUR_RESTORE_FROM: file };
  const marker = join(peer.dataDir, 'restoring');
  // Try again if the load has finished before the signal arrived.
  while (!existsSync(marker)) {
    rmSync(peer.dataDir, { recursive: true, force: true });
    let isReady = false;
    const started = peer.start().then(
      () => (isReady = true),
      () => undefined,
    );
    await eventually('the load begins', () => isReady || existsSync(marker), {
      everyMs: 1,
      withinMs: 90_000,
    });
    await peer.kill('SIGKILL');
    await started;
  }
  expect(readdirSync(peer.dataDir)).toContain('1.log');
  const refused = await peer.abortableCli(AbortSignal.timeout(30_000), 'start');
  expect(refused.stderr).toContain('holds only a part of a backup');
  await peer.start();
  expect((await peer.status()).buckets['default']).toMatchObject({
    keys: 100_000,
    hash: (await source.status()).buckets['default']?.hash,
  });
  await peer.kill('SIGKILL');
  rmSync(file);
  await peer.start();
  await eventually('the restart is logged', () => peer.log.includes('this peer was already rebuilt'));
}, 240_000);
