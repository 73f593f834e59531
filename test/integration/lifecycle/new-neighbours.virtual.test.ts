/** A new peer relies on a new neighbour only if the whole cluster is new. */
import { randomBytes } from 'node:crypto';
import { afterEach, expect, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture(buildFastDefaults());
afterEach(() => fixture.close());

const TEMPORARY = { temporary: true, storage: 'memory' } as const;
const NO_DISCOVERY = { gossip: { ...FAST_GOSSIP, discovery: false } };

/** The seeds of each peer, as indexes of ports. Peer n has port n + 1, and port 0 is that of an old peer. */
type Seeds = number[][];

async function openPeers(
  ports: number[],
  seeds: Seeds,
  configure: (index: number) => Partial<ConfigInput>,
): Promise<Peer[]> {
  const opened: Peer[] = [];
  for (const [index, listed] of seeds.entries()) {
    const peers = ports.filter((_, position) => listed.includes(position));
    const port = ports[index + 1] ?? 0;
    opened.push(fixture.track(await fixture.open(`new${index}`, { port, peers, ...configure(index) })));
  }
  return opened;
}

async function expectWaiting(peer: Peer): Promise<void> {
  await expect(peer.createBucket('flags')).rejects.toMatchObject({ code: 'CATCHING_UP' });
}

async function expectReady(peer: Peer): Promise<void> {
  await expect(peer.whenReady({ timeoutMs: 20_000 })).resolves.toBeUndefined();
}

test.each<[string, Seeds, Partial<ConfigInput>[]]>([
  ['a temporary peer and its new seed', [[0], [1]], [{}, TEMPORARY]],
  ['two peers and their temporary seed', [[0], [1], [1]], [TEMPORARY]],
  [
    'two peers that list each other',
    [
      [0, 2],
      [0, 1],
    ],
    [],
  ],
  ['the peers of a ring', [[0, 3], [1], [2]], []],
])('%s wait for a stopped old peer', async (_name, seeds, configs) => {
  const ports = await findFreePorts(4);
  const [port = 0] = ports;
  const old = await fixture.open('old', { port });
  await old.set('flag', true);
  await old.close();
  const peers = await openPeers(ports, seeds, (index) => configs[index] ?? {});
  const flags = peers.map((peer) => peer.whenReady({ timeoutMs: 30_000 }).then(() => peer.get('flag')));
  await Promise.all(peers.map(expectWaiting));
  await fixture.open('old', { port });
  expect(await Promise.all(flags)).toEqual(peers.map(() => true));
});

test('a peer waits for the transfer of its seed, and then for its own', async () => {
  const old = await fixture.open('old', NO_DISCOVERY);
  for (let i = 0; i < 20; i++) await old.set(`k${i}`, randomBytes(100_000));
  const proxy = fixture.track(await Proxy.to(old.port));
  proxy.bytesPerSecond = 1_000_000;
  const middle = await fixture.open('middle', { ...NO_DISCOVERY, peers: [proxy.port] });
  const last = await fixture.open('last', { ...NO_DISCOVERY, peers: [middle.port] });
  await expectReady(last);
  // The oldest value arrives last.
  expect(await last.has('k0')).toBe(true);
});

const listEachOther = (length: number): Seeds =>
  Array.from({ length }, () => Array.from({ length }, (_, index) => index + 1));

test.each<[string, Seeds, Partial<ConfigInput>]>([
  ['a mesh', listEachOther(3), {}],
  ['a mesh of temporary peers', listEachOther(2), TEMPORARY],
  [
    'a partial view',
    listEachOther(8),
    { gossip: { ...FAST_GOSSIP, fullMeshMaxPeers: 4, activeViewSize: 3 } },
  ],
  ['a ring', [[2], [3], [4], [1]], NO_DISCOVERY],
  ['a chain', [[2], [3], []], NO_DISCOVERY],
])('a new cluster becomes ready and in sync as %s', async (_name, seeds, config) => {
  const peers = await openPeers(await findFreePorts(seeds.length + 1), seeds, () => config);
  await Promise.all(peers.map(expectReady));
  await Promise.all(peers.map((peer) => peer.whenSynced({ timeoutMs: 20_000 })));
});

test('a temporary peer becomes ready from another one, although a third is gone', async () => {
  const ports = await findFreePorts(4);
  const [first, second, third] = await openPeers(ports, listEachOther(3), () => TEMPORARY);
  if (!first || !second || !third) throw new Error('a peer is missing');
  await Promise.all([first, second, third].map(expectReady));
  await Promise.all([first.close(), third.close()]);
  await expectReady(
    await fixture.open('restarted', { ...TEMPORARY, port: first.port, peers: ports.slice(1) }),
  );
});

test('a temporary peer becomes ready from another one while their permanent peer is down', async () => {
  const permanent = await fixture.open('permanent');
  await permanent.set('flag', true);
  const first = await fixture.open('first', { ...TEMPORARY, peers: [permanent.url] });
  await expectReady(first);
  await permanent.close();
  const second = await fixture.open('second', { ...TEMPORARY, peers: [permanent.url, first.url] });
  await expectReady(second);
  expect(await second.get('flag')).toBe(true);
  // The temporary peers need it for their handover.
  await fixture.open('permanent', { port: permanent.port });
  for (const peer of [first, second]) await peer.close();
});

test('removePeer ends the wait for a seed that never starts', async () => {
  const ports = await findFreePorts(3);
  const peers = await openPeers(
    ports,
    [
      [0, 2],
      [0, 1],
    ],
    () => ({}),
  );
  await Promise.all(peers.map(expectWaiting));
  for (const peer of peers) await peer.removePeer(String(ports[0]));
  await Promise.all(peers.map(expectReady));
});
