import { afterEach, expect, test } from '@jest/globals';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(buildFastDefaults());
afterEach(() => peers.close());

test('getPeers names a stopped in-memory seed that had dialled in', async () => {
  // Nothing listens on this port, so only `b` can open the link.
  const advertise = 'http://127.0.0.1:1';
  const a = await peers.open('a', { peers: [advertise] });
  const b = await peers.open('b', { peers: [a.url], advertise, storage: 'memory' });
  const isLinked = async (): Promise<boolean> =>
    (await a.getPeers()).some(({ direction }) => direction === 'in');
  await eventually('the link opens', isLinked);
  await b.close();
  await eventually('the link closes', async () => !(await isLinked()));
  const rows = await a.getPeers();
  expect(rows).toHaveLength(1);
  expect(rows[0]?.name).toBe('b');
  await a.removePeer(advertise);
  expect(await a.getPeers()).toEqual([]);
});
