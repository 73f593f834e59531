import { expect, test } from '@jest/globals';
import { findInFiles } from '../../tools/find-in-files.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test('compact removes the rule of a peer that stopped directly after an erasure', async () => {
  const email = 'zoe.martin@example.org';
  const cluster = new Cluster();
  try {
    const [port] = await findFreePorts(1);
    const peer = await cluster.start('one', { port });
    await peer.value('set', 'order', 1, { tags: [email] });
    await peer.value('invalidate', { tag: email });
    await peer.kill('SIGTERM');
    const { stdout } = await peer.cli('compact', '--json');
    expect(JSON.parse(stdout)).toMatchObject({ kept: [] });
    expect(findInFiles(cluster.folder, email)).toEqual([]);
  } finally {
    await cluster.stop();
  }
});
