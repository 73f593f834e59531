import { afterEach, expect, test } from '@jest/globals';
import { findFreePorts } from '../../tools/ports.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { readCommand } from './read-hint.ts';

const cluster = new Cluster();
afterEach(() => cluster.stop());

test('the command in a hint makes a lock work on one host', async () => {
  const [port = 0] = await findFreePorts(1);
  const peer = await cluster.start('one', { port });
  const args = ['lock', 'job', '--', process.execPath, '--version'];
  const { stderr } = await cli([peer.config, ...args], { cwd: cluster.folder });
  expect(await peer.cli(...readCommand(peer, stderr))).toMatchObject({ code: 0 });
  const option = /--bucket \w+/.exec(stderr)?.[0].split(' ') ?? [];
  expect(await cli([peer.config, ...args, ...option], { cwd: cluster.folder })).toMatchObject({ code: 0 });
});
