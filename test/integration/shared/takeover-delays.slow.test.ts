/** A takeover must not wait for modules, or for a process or a host that does not respond. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { ConditionVariable } from '../../../src/plumbing/async/condition-variable.ts';
import { PeerLink } from '../../../src/net/peer-link.ts';
import { PeerNode } from '../../../src/node/peer-node.ts';
import { SharedHost, stopWorker } from './shared-host.ts';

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

test('a blocked process delays no other, and its own calls continue afterwards', async () => {
  host.configure({ buckets: { hits: { policy: 'counter' }, locks: { policy: 'leader', voters: 1 } } });
  const owner = await host.open();
  const sibling = await host.open();
  const release = new ConditionVariable();
  let isLocked = false;
  const locked = sibling.locks.request('job', { ttlMs: 60_000 }, () => {
    isLocked = true;
    return release.wait();
  });
  await eventually('the sibling holds the lock', () => isLocked);
  const blocked = await host.startWorker('blocking-worker.mjs');
  blocked.send('block');
  await once(blocked, 'message');

  const open = jest.spyOn(PeerNode, 'open');
  let isOwnerClosed = false;
  const closed = owner.close().then(() => {
    isOwnerClosed = true;
  });
  await eventually('the sibling takes over', () => open.mock.calls.length > 0);
  await sibling.set('city', 'Lyon');
  expect(isOwnerClosed).toBe(false);

  const report = once(blocked, 'message');
  host.unblockWorker();
  release.notify();
  await locked;
  expect(await report).toEqual([{ hits: 1, watched: 'Lyon', hasLock: true }, undefined]);
  await closed;
  await eventually('its ephemeral key is recreated', () => sibling.has('online'));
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

test('a new owner that has caught up with one host does not wait long for a frozen one', async () => {
  const { buckets } = host.config;
  const gossip = { discovery: false };
  const healthy = await fixture.openWith({ buckets, gossip });
  const frozen = await fixture.openWith({ buckets, gossip, peers: [healthy.port] });
  const proxy = fixture.track(await Proxy.to(frozen.port));
  host.configure({ peers: [healthy.port, proxy.port], gossip });
  const owner = await host.startWorker();
  const db = await host.open();
  await db.whenSynced();
  proxy.hold('both');
  owner.kill('SIGSTOP');
  await healthy.set('cart', 1);
  await stopWorker(owner, 'SIGKILL');
  const killedAt = performance.now();
  expect(await db.get('cart')).toBe(1);
  // A new owner that reaches no host waits for 2 seconds.
  expect(performance.now() - killedAt).toBeLessThan(2_000);
});
