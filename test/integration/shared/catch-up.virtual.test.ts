import { expect, test } from '@jest/globals';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { SharedHost } from './shared-host.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test('a new owner catches up with the other hosts before it serves a call', async () => {
  await using fixture = new PeerFixture();
  const host = new SharedHost();
  fixture.track({ close: () => host.remove() });
  const remote = await fixture.openWith({ ...host.config, name: 'remote', dataDir: fixture.folder });
  await remote.set('city', 'Lyon');
  const proxy = await Proxy.to(remote.port);
  fixture.track(proxy);
  proxy.delayMs = 50;
  host.configure({ peers: [proxy.port] });
  const db = await host.open();
  expect(await db.get('city')).toBe('Lyon');
});
