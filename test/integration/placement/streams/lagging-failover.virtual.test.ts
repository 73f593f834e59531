/** The cursor of a watch lags behind its changes, so the next peer may lack a value that the client has. */
import { test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { Mirror, readTableSize, waitForValue, withFixture } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const REMOVALS: Record<string, (peer: Peer) => Promise<unknown>> = {
  'is deleted': (peer) => peer.delete('k'),
  expires: (peer) => peer.touch('k', { ttlMs: 1 }),
};

const waitForWatch = (peer: Peer): Promise<unknown> =>
  eventually('the peer has a watch', async () => (await readTableSize(peer, 'watches')) > 0);

test.each(Object.entries(REMOVALS))(
  'after a failover, a watch drops a value that %s before it reaches the new peer',
  (_name, remove) =>
    withFixture(async (fixture) => {
      const first = await fixture.openPeer();
      const { peer: lagging, proxy: link } = await fixture.openBehindProxy(first);
      await first.set('linked', true);
      await waitForValue(lagging, 'linked', true);
      const toFirst = fixture.track(await Proxy.to(first.port));
      const toLagging = fixture.track(await Proxy.to(lagging.port));
      toLagging.partition();
      const endpoints = [toFirst, toLagging].map(({ port }) => `127.0.0.1:${port}`);
      const db = fixture.track(await connect({ endpoints, discover: false, timeoutMs: 20_000 }));
      const mirror = new Mirror().follow(db.watch());
      await waitForWatch(first);

      link.partition();
      await first.set('k', 1);
      await mirror.waitForKeys('k');
      toFirst.partition();
      toLagging.heal();
      await remove(first);
      await waitForWatch(lagging);
      link.heal();
      await mirror.waitForKeys();
    })(),
);
