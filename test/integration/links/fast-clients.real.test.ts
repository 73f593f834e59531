import { afterEach, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { findFreePorts } from '../../tools/ports.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';

const cluster = new Cluster();
afterEach(() => cluster.stop());

test('the pings between the fragments of large replies do not end a fast TLS connection', async () => {
  const [port = 0] = await findFreePorts(1);
  const peer = await cluster.start('secure', { port, security: { mode: 'required' } });
  for (const key of ['a', 'b', 'c']) {
    const input = randomBytes(700_000).toString('base64');
    expect(await cli([peer.config, 'set', key, '--file', '-'], { input })).toMatchObject({ code: 0 });
  }
  const backup = await peer.cli('backup', 'create', join(cluster.folder, 'large.backup'));
  expect(backup).toMatchObject({ code: 0 });
});
