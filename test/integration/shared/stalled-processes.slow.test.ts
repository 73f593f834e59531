/** A takeover must not wait for a real process that does not respond. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { ConditionVariable } from '../../../src/plumbing/async/condition-variable.ts';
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

test('after the crash of an owner, the first read sees what another host has written meanwhile', async () => {
  const [port = 0] = await findFreePorts(1);
  const other = await fixture.open('other', { port });
  host.configure({ peers: [port] });
  const owner = await host.startWorker();
  const db = await host.open();
  await db.whenReady();
  owner.kill('SIGSTOP');
  await other.set('cart', 1);
  // A catch-up fetches the newest writes first, so these delay the cart.
  await Promise.all(Array.from({ length: 200 }, (_, i) => other.set(`page:${i}`, 'x'.repeat(5000))));
  await stopWorker(owner, 'SIGKILL');
  expect(await db.get('cart')).toBe(1);
});
