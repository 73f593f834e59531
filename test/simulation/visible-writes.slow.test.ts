import { beforeEach, describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../simulator/world.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';
import type { HolderScope } from '../../src/replica/core/inputs-and-effects.ts';
import type { ReplicaSettings } from '../../src/replica/replica.ts';

/** A few trips over the simulated links. */
const QUICK_MS = 150;

let world: World;
let lastRequest = 1000;
const answered = new Set<number>();

beforeEach(() => {
  world = new World(1, { network: { delayMs: [1, 10] } });
  world.observer = {
    handled: (_peer, _input, { replies }) => replies.forEach(({ request }) => answered.add(request)),
  };
});

const pass = (ms: number): boolean => world.run(world.now + ms);

function addPeers(count: number, settings: Partial<ReplicaSettings> = {}): [SimPeer, SimPeer, SimPeer] {
  const added = Array.from({ length: count }, () => {
    const seed = world.peers.findLast(({ replica }) => !replica.core.options.temporary);
    const peer = world.addPeer({ peers: seed ? [seed.url] : [], settings });
    pass(100);
    return peer;
  });
  pass(10_000);
  return added as [SimPeer, SimPeer, SimPeer];
}

/** Returns how long the write has waited, and the running peers that cannot read it at that moment. */
function write(writer: SimPeer, scope: HolderScope = 'zone'): { ms: number; stale: string[] } {
  const startedAt = world.now;
  lastRequest++;
  writer.set('cart', String(lastRequest));
  const dot = { writerId: writer.replica.core.writerId, seq: writer.bucket.ownSeq };
  writer.take({
    kind: 'awaitVisible',
    request: lastRequest,
    bucket: BUCKET,
    dots: VersionVector.fromDots([dot]),
    scope,
  });
  expect(world.run(world.now + 5000, () => answered.has(lastRequest))).toBe(true);
  const stale = world.running.filter(({ bucket }) => !bucket.vector.covers(dot));
  return { ms: Math.floor(world.now - startedAt), stale: stale.map(({ url }) => url) };
}

const listLate = ({ replica }: SimPeer): string[] => replica.visibility.listLateHolders(world.now);
const countAckMessages = (): number =>
  (world.network.sent.get('ackRequest') ?? 0) + (world.network.sent.get('ackResponse') ?? 0);

describe.each([
  ['a full mesh', 3, {}],
  ['a chain', 4, { discovery: false }],
  ['a partial view', 20, {}],
])('in %s with temporary peers', (_name, count, settings) => {
  beforeEach(() => {
    addPeers(count, settings);
    addPeers(3, { ...settings, temporary: true });
  });

  test('every peer can read each write, also after a pause', () => {
    for (const pauseMs of [0, 0, 700, 1900]) {
      for (const writer of world.peers.slice(-6)) {
        expect(write(writer).stale).toEqual([]);
        pass(pauseMs);
      }
    }
    expect(world.peers.flatMap(listLate)).toEqual([]);
  });

  test('a peer that has just joined is awaited, and one that has left is not', () => {
    const writer = world.peers.at(-1) as SimPeer;
    write(writer);
    const [seed] = world.peers as [SimPeer];
    const pod = world.addPeer({ peers: [seed.url], settings: { ...settings, temporary: true } });
    world.run(world.now + 1000, () => pod.bucket.permanentKeys > 0);
    expect(write(writer).stale).toEqual([]);
    pod.leave();
    expect(write(writer).ms).toBeLessThan(QUICK_MS);
  });
});

test.each<[string, (peer: SimPeer) => void]>([
  ['frozen', (peer) => peer.stop(8000)],
  ['cut off', (peer) => world.peers.forEach((other) => world.network.partition(peer, other, 'hold'))],
  ['powered off', (peer) => peer.crash({ silent: true })],
])('a peer that is %s delays one write by a second, and is awaited again when it is back', (_name, fail) => {
  const [writer, healthy, victim] = addPeers(3);
  fail(victim);
  expect(write(writer).ms).toBeCloseTo(1000, -1);
  expect(listLate(writer)).toEqual([victim.replica.core.options.name]);
  for (const pauseMs of [0, 600, 3000, 3000]) {
    pass(pauseMs);
    const { ms, stale } = write(writer);
    expect(ms).toBeLessThan(QUICK_MS);
    expect(stale).not.toContain(healthy.url);
  }
  expect(writer.replica.core.counters.visibleTimeouts).toBe(1);
  world.heal();
  if (!victim.running) victim.start();
  pass(40_000);
  expect(listLate(writer)).toEqual([]);
  victim.stop(300);
  expect(write(writer).stale).toEqual([]);
});

test.each([0, 1, 2])('temporary peers stay in sync while the permanent peer %d is frozen', (index) => {
  const frozen = addPeers(3)[index] as SimPeer;
  const [writer] = addPeers(3, { temporary: true });
  for (let i = 0; i < 20; i++) write(writer);
  frozen.stop(10_000);
  for (let i = 0; i < 20; i++) expect(write(writer).stale).toEqual([frozen.url]);
  expect(write(writer).ms).toBeLessThan(QUICK_MS);
});

test('a holder that stays more than a second behind delays no further write', () => {
  const [writer, , far] = addPeers(3);
  world.network.getDistanceMs = (from, to) => ([from, to].includes(far) ? 700 : 0);
  write(writer);
  for (let i = 0; i < 100; i++) {
    expect(write(writer).ms).toBeLessThan(QUICK_MS);
    pass(100);
  }
});

test('a holder in another zone is not awaited', () => {
  const [writer] = addPeers(2, { labels: { zone: 'eu' } });
  addPeers(1);
  const [far] = addPeers(1, { labels: { zone: 'us' } });
  far.stop(5000);
  const { ms, stale } = write(writer);
  expect(ms).toBeLessThan(QUICK_MS);
  expect(stale).toEqual([far.url]);
});

test('plain writes cause no acks, except in the two seconds after a visible write', () => {
  const [writer] = addPeers(3);
  writer.set('plain', '1');
  pass(3000);
  expect(countAckMessages()).toBe(0);
  write(writer);
  pass(2100);
  const before = countAckMessages();
  writer.set('plain', '2');
  pass(3000);
  expect(countAckMessages()).toBe(before);
});

describe('a write that waits for the near holders', () => {
  const FAR_MS = 50;
  const countAcks = (): number => world.network.sent.get('ackResponse') ?? 0;

  /** The last peer is far from the others. */
  function addSite(count: number, settings: Partial<ReplicaSettings> = {}): [SimPeer, SimPeer, SimPeer] {
    world.network.getDistanceMs = (from, to) =>
      [from, to].includes(world.peers[count - 1] as SimPeer) ? FAR_MS : 0;
    return addPeers(count, settings);
  }

  test('skips a far holder, which sends no acks', () => {
    const [writer, , site] = addSite(3);
    const { ms, stale } = write(writer, 'near');
    expect(ms).toBeLessThan(FAR_MS);
    expect(stale).toEqual([site.url]);
    pass(500);
    const before = countAcks();
    write(writer, 'near');
    pass(200);
    expect(countAcks() - before).toBe(1);
    expect(write(writer, 'zone').stale).toEqual([]);
    expect(write(writer, 'near').ms).toBeLessThan(FAR_MS);
  });

  test('sends no request at a peer that has only far neighbours', () => {
    const [, , site] = addSite(3);
    expect(write(site, 'near').ms).toBe(0);
    pass(3000);
    expect(countAckMessages()).toBe(0);
  });

  test('follows the near links of other holders, but not their far ones', () => {
    const [writer] = addSite(4, { discovery: false });
    expect(write(writer, 'near').stale).toEqual([world.peers[3]?.url]);
  });

  test('skips another zone, also while a write waits for the whole cluster', () => {
    const [writer] = addPeers(2, { labels: { zone: 'eu' } });
    const [other] = addPeers(1, { labels: { zone: 'us' } });
    other.stop(300);
    expect(write(writer, 'cluster').stale).toEqual([]);
    other.stop(300);
    expect(write(writer, 'near').stale).toEqual([other.url]);
  });

  test('awaits a holder that was slow only during its first seconds', () => {
    const [writer] = addPeers(2);
    world.network.getDistanceMs = () => FAR_MS;
    world.addPeer({ peers: [writer.url] });
    pass(2000);
    world.network.getDistanceMs = () => 0;
    pass(2000);
    world.peers[2]?.stop(300);
    expect(write(writer, 'near').stale).toEqual([]);
  });

  test('awaits a holder that has been slow for minutes, until its link has clearly changed', () => {
    const [writer] = addPeers(2);
    world.network.getDistanceMs = () => FAR_MS;
    pass(300_000);
    expect(write(writer, 'near').stale).toEqual([]);
    pass(400_000);
    expect(write(writer, 'near').ms).toBe(0);
  });
});
