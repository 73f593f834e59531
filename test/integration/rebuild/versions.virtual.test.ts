import { afterEach, expect, test } from '@jest/globals';
import { saveBackup } from '../restore/fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

test('the 16-digit versions of a rebuilt leader bucket are valid in statuses and traces', async () => {
  const config = {
    security: { mode: 'off' },
    buckets: { default: { policy: 'leader', voters: 1 } },
  } as const;
  const lost = await peers.open('lost', config);
  await eventually('the first write succeeds', () => lost.set('key', 1));
  const restoreFrom = await saveBackup(lost, peers.folder);
  await lost.close();

  const leader = await peers.open('leader', config, { restoreFrom });
  const { version } = await eventually('the rebuilt bucket accepts a write', () => leader.set('key', 2));
  expect(version).toMatch(/\.\d{16}$/);
  const follower = await peers.open('follower', { ...config, peers: [leader.url] });
  await waitUntilLinked(leader, follower);

  await expect(follower.trace(version)).resolves.toBeDefined();
  await eventually('the leader answers a status query', async () => {
    const status = await follower.clusterStatus();
    return status.peers.find(({ id }) => id === leader.id)?.status;
  });
});
