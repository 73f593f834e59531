import { afterEach, expect, test } from '@jest/globals';
import { rmSync } from 'node:fs';
import { getKeyFilePaths } from '../../../src/security/key-files.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new Cluster();
afterEach(() => cluster.stop());

test('a command names the deleted admin token of a running peer, and the hint works', async () => {
  const [port = 0] = await findFreePorts(1);
  const peer = await cluster.start('one', { port, security: { mode: 'required' } });
  rmSync(getKeyFilePaths(peer.dataDir).adminToken);
  const { stderr } = await peer.cli('status');
  expect(stderr).toMatch(/admin\.token is missing \(UNAUTHENTICATED\); restart one/);
  await peer.kill('SIGTERM');
  await peer.start();
  expect(await peer.cli('status')).toMatchObject({ code: 0 });
}, 60_000);
