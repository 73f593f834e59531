/** A takeover must not wait for modules, or for a process or a host that does not respond. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerLink } from '../../../src/net/peer-link.ts';
import { PeerNode } from '../../../src/node/peer-node.ts';
import { SharedHost } from './shared-host.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let host: SharedHost;
let fixture: PeerFixture;
beforeEach(() => {
  host = new SharedHost();
  fixture = new PeerFixture();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await host.remove();
  await fixture.close();
});

test('a process loads the modules of the peer in advance, unless it cannot own the peer', async () => {
  await host.open();
  const preload = jest.spyOn(PeerNode, 'preload');
  await host.open({ canOwn: false });
  expect(preload).not.toHaveBeenCalled();
  await host.open();
  expect(preload).toHaveBeenCalledTimes(1);
});

test('the next owner starts before the link to a frozen host has closed', async () => {
  const frozen = await fixture.openWith({ buckets: host.config.buckets });
  const proxy = fixture.track(await Proxy.to(frozen.port));
  host.configure({ peers: [proxy.port], gossip: { discovery: false } });
  const owner = await host.open();
  await owner.whenSynced();
  await host.open();
  proxy.hold('both');
  const linkClosed = jest.spyOn(PeerLink.prototype, 'closed');
  const open = jest.spyOn(PeerNode, 'open');
  await owner.close();
  await eventually('the sibling takes over', () => open.mock.calls.length > 0);
  expect(open.mock.invocationCallOrder[0]).toBeLessThan(linkClosed.mock.invocationCallOrder[0] ?? 0);
});
