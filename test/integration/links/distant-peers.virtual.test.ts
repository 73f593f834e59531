import { afterEach, expect, test } from '@jest/globals';
import { MAX_RTT_MS } from '../../../src/model/base/supported-links.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture(SECURE);
afterEach(() => fixture.close());

test('a secure peer joins and links over the longest supported round trip', async () => {
  const config = { gossip: { discovery: false } };
  const far = await fixture.open('far', config);
  await far.set('key', 1);
  const proxy = fixture.track(await Proxy.to(far.port, { noDelay: true }));
  // The proxy accepts a connection at once, so the other round trips make up for that of TCP.
  proxy.delayMs = 0.6 * MAX_RTT_MS;
  const { invitation } = await far.invite({ url: `http://127.0.0.1:${proxy.port}` });
  const near = await fixture.open('near', config);
  await near.join(invitation);
  await eventually('the key has arrived', () => near.has('key'), { withinMs: 30_000 });
  expect(await near.getPeers()).toMatchObject([{ url: `http://127.0.0.1:${proxy.port}` }]);
}, 60_000);
