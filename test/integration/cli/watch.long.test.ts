import { afterAll, expect, test } from '@jest/globals';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CLI, Cluster, NODE } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Terminal } from '../../tools/terminal.ts';

const cluster = new Cluster();
const terminals: Terminal[] = [];
afterAll(async () => {
  await Promise.all(terminals.map((terminal) => terminal.kill()));
  await cluster.stop();
});

// This test is slow because the cursor refers to a write that the restore lost. The peer waits 10 s for that
// write before it rejects the cursor.
test('after the peer is restored from a backup, watch --since start prints a reset and all values again', async () => {
  const [port = 0] = await findFreePorts(1);
  const dataDir = join(cluster.folder, 'data');
  const copy = join(cluster.folder, 'copy');
  const peer = await cluster.start('one', { port, dataDir });
  await peer.set('old', 1);
  await peer.kill('SIGTERM');
  cpSync(dataDir, copy, { recursive: true });
  await peer.start();
  await peer.set('lost', 2);
  const watch = new Terminal([NODE, CLI, peer.config, 'watch', '--since', 'start'], cluster.folder);
  terminals.push(watch);
  await watch.waitForOutput('set lost 2');

  await peer.kill('SIGTERM');
  rmSync(dataDir, { recursive: true });
  cpSync(copy, dataDir, { recursive: true });
  await peer.start();
  await peer.set('new', 3);
  await watch.waitForOutput('set new 3');
  expect(watch.text).toContain('set lost 2\nreset\nset old 1\nset new 3\n');
}, 90_000);
