import { afterEach, expect, test } from '@jest/globals';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Peer } from '../../../src/index.ts';
import { isLinked } from '../../tools/wait-until-linked.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const ROWS = Array.from({ length: 1_000 }, (_, i) => [`k${i}`, 'x'.repeat(1_000)] as const);
const fixture = new PeerFixture();
afterEach(() => fixture.close());

const open = (): Promise<Peer> => fixture.openWith({ storage: 'memory' });

test.each([1, 2, 3, 4, 5, 6])(
  'newly linked peers report being in sync only after the data has arrived (%i)',
  async (run) => {
    const source = await open();
    const target = await open();
    /** Waits until the link is up and `isInSync` returns true, then returns the target's key count. */
    const countWhen = async (peer: Peer, isInSync: () => boolean | Promise<boolean>): Promise<unknown> => {
      const neighbour = peer === source ? target : source;
      const isReady = async (): Promise<boolean> => (await isInSync()) && isLinked(peer, neighbour);
      while (!(await isReady())) await nextTurn();
      return (await target.buckets())['default']?.keys;
    };
    try {
      await source.setMany(ROWS);
      const counts = Promise.all([
        countWhen(source, async () => (await source.checkSync()).inSync),
        countWhen(target, async () => (await target.checkSync()).inSync),
        countWhen(target, async () => (await target.status()).inSync),
      ]);
      if (run % 2 === 0) await source.addPeer(target.url);
      else await target.addPeer(source.url);
      expect(await counts).toEqual([ROWS.length, ROWS.length, ROWS.length]);
    } finally {
      await Promise.all([source.close(), target.close()]);
    }
  },
);

test('a check succeeds while all peers keep writing, once all have the earlier writes', async () => {
  const config = { storage: 'memory', gossip: { discovery: false } } as const;
  const hub = await fixture.openWith(config);
  const proxy = fixture.track(await Proxy.to(Number(new URL(hub.url).port)));
  proxy.delayMs = 30;
  const left = await fixture.openWith({ ...config, peers: [proxy.port] });
  const right = await fixture.openWith({ ...config, peers: [proxy.port] });
  for (const peer of [left, right]) await eventually('the link opens', () => isLinked(hub, peer));
  const peers = [hub, left, right];
  for (const peer of peers) {
    const timer = setInterval(() => void peer.set('busy', 1), 5);
    fixture.track({ close: () => clearInterval(timer) });
  }
  const keys = ['hub', 'left', 'right'];
  for (let round = 0; round < 5; round++) {
    await Promise.all(peers.map((peer, i) => peer.set(keys[i] as string, round)));
    expect(await hub.checkSync()).toEqual({ inSync: true });
    for (const peer of peers) expect(await peer.getMany(keys)).toEqual([round, round, round]);
  }
});

async function openPair() {
  const config = { storage: 'memory', gossip: { discovery: false } } as const;
  const near = await fixture.openWith(config);
  const proxy = fixture.track(await Proxy.to(Number(new URL(near.url).port)));
  const far = await fixture.openWith({ ...config, peers: [proxy.port] });
  await far.whenReady();
  await near.whenReady();
  return { near, proxy, far };
}

function keepWriting(peer: Peer): void {
  const timer = setInterval(() => void peer.set('busy', 1), 50);
  fixture.track({ close: () => clearInterval(timer) });
}

test('wait succeeds under a steady lag of 3 s, while all peers keep writing', async () => {
  const { near, proxy, far } = await openPair();
  proxy.delayMs = 3_000;
  keepWriting(near);
  keepWriting(far);
  await near.set('near', 1);
  await far.set('far', 1);
  const result = await cli(['--url', near.url, 'wait', '--timeout', '40000']);
  proxy.delayMs = 0;
  expect(result).toMatchObject({ code: 0, stdout: 'in sync\n' });
  for (const peer of [near, far]) expect(await peer.getMany(['near', 'far'])).toEqual([1, 1]);
}, 90_000);

test('a restore catches up under a steady lag of 3 s, while another peer keeps writing', async () => {
  const { near, proxy, far } = await openPair();
  const file = join(fixture.folder, 'lag.backup');
  await near.set('key', 'old');
  await writeFile(file, near.backup());
  // Otherwise the delete and the next write are concurrent, and either may win.
  await near.delete('key', { acks: 'visible' });
  proxy.delayMs = 3_000;
  keepWriting(far);
  await far.set('key', 'new');
  const result = await cli(['--url', near.url, 'restore', file, '--timeout', '40000']);
  proxy.delayMs = 0;
  expect(result).toMatchObject({ code: 0 });
  expect(await near.get('key')).toBe('new');
}, 90_000);

test('a check with a limit counts the silent peers', async () => {
  const { near, proxy } = await openPair();
  proxy.hold('both');
  const response = await fetch(`${near.url}/check-sync?timeoutMs=200`);
  expect(await response.json()).toMatchObject({ inSync: false, timedOut: 1 });
});

test('the catch-up of a backup hears a peer with a round trip of over a second', async () => {
  const { proxy, far } = await openPair();
  proxy.delayMs = 600;
  const check = await far.checkSync({ bucket: 'default' });
  proxy.delayMs = 0;
  expect(check).toEqual({ inSync: true });
}, 60_000);
