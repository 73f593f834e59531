import { beforeEach, describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../simulator/world.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';
import type { WriterId } from '../../src/model/base/ids.ts';
import type { ReplicaReply } from '../../src/replica/core/inputs-and-effects.ts';
import type { ReplicaSettings } from '../../src/replica/replica.ts';
import type { ReplicaRequest, ReplyTo } from '../../src/runtime/pending-requests.ts';

/** A few trips over the simulated links. */
const QUICK_MS = 200;

let world: World;
let lastRequest = 1000;
const outcomes = new Map<number, ReplicaReply['outcome']>();

beforeEach(() => {
  world = new World(1, { network: { delayMs: [1, 10] } });
  world.observer = {
    handled: (_peer, _input, { replies }) =>
      replies.forEach(({ request, outcome }) => outcomes.set(request, outcome)),
  };
});

const pass = (ms: number): boolean => world.run(world.now + ms);
const getName = ({ replica }: SimPeer): string => replica.core.options.name;

function addPeers(count: number, settings: Partial<ReplicaSettings> = {}): [SimPeer, SimPeer, SimPeer] {
  const added = Array.from({ length: count }, () => {
    const seed = world.peers.at(-1);
    const peer = world.addPeer({ peers: seed ? [seed.url] : [], settings });
    pass(100);
    return peer;
  });
  pass(10_000);
  return added as [SimPeer, SimPeer, SimPeer];
}

/** Sends a request, and returns a function that runs the world until the reply. */
function send<Q extends ReplicaRequest>(peer: SimPeer, input: Q): () => ReplyTo<Q['kind']> & { ms: number } {
  const startedAt = world.now;
  lastRequest++;
  const request = lastRequest;
  peer.take({ ...input, request });
  return () => {
    expect(world.run(world.now + 60_000, () => outcomes.has(request))).toBe(true);
    return { ...(outcomes.get(request) as ReplyTo<Q['kind']>), ms: world.now - startedAt };
  };
}

const fetchNeighbours = { kind: 'fetchVectors', scope: 'neighbours' } as const;
const fetchCluster = { kind: 'fetchVectors', scope: 'cluster' } as const;

describe('fetching vectors', () => {
  test.each([
    ['a full mesh', 3, {}],
    ['a chain', 5, { discovery: false }],
    ['a partial view', 16, {}],
  ])('in %s, every peer reports at least the writes from before the request', (_name, count, settings) => {
    const [asker] = addPeers(count, settings);
    for (const peer of world.peers) peer.set(peer.url, '1');
    const others = world.peers.slice(1);
    const before = new Map(others.map((peer) => [getName(peer), peer.bucket.vector.clone()]));

    const { peers, silent, isComplete, ms } = send(asker, fetchCluster)();

    expect(peers.map(({ name }) => name).sort()).toEqual(others.map(getName).sort());
    expect(silent).toEqual([]);
    expect(isComplete).toBe(true);
    expect(ms).toBeLessThan(QUICK_MS);
    for (const { name, copies } of peers) {
      const reported = copies.get(BUCKET)?.vector?.clone() ?? new VersionVector();
      reported.merge(asker.bucket.vector);
      expect(before.get(name)?.within(reported)).toBe(true);
    }
  });

  test.each(['neighbours', 'cluster'] as const)(
    'from the %s, no peer reports a write that it lacks',
    (scope) => {
      const [asker] = addPeers(4, { discovery: false });
      for (let i = 0; i < 20; i++) {
        const getReply = send(asker, { kind: 'fetchVectors', scope });
        pass(i);
        asker.set('key', String(i));
        for (const { name, copies } of getReply().peers) {
          const holder = world.peers.find((peer) => getName(peer) === name) as SimPeer;
          expect(copies.get(BUCKET)?.vector?.within(holder.bucket.vector)).toBe(true);
        }
      }
    },
  );

  test('a frozen neighbour is silent, and is skipped once it is a suspect', () => {
    const [asker, healthy, frozen] = addPeers(3);
    frozen.stop(10_000);
    const request = { ...fetchNeighbours, idleMs: 1_000, skipsSuspects: true };

    const first = send(asker, request)();
    expect(first.peers.map(({ name }) => name)).toEqual([getName(healthy)]);
    expect(first.silent.map(({ name }) => name)).toEqual([getName(frozen)]);
    expect(first.isComplete).toBe(false);
    expect(first.ms).toBeCloseTo(1_000, -3);

    pass(3_000);
    expect(send(asker, request)().ms).toBeLessThan(QUICK_MS);
  });

  test('a frozen temporary neighbour is gone after five seconds', () => {
    const [asker] = addPeers(1);
    const [frozen] = addPeers(1, { temporary: true });
    frozen.stop(10_000);
    const { gone, silent, isComplete, ms } = send(asker, fetchNeighbours)();
    expect(gone.map(({ name }) => name)).toEqual([getName(frozen)]);
    expect(silent).toEqual([]);
    expect(isComplete).toBe(true);
    expect(ms).toBeLessThan(5_000 + QUICK_MS);
  });

  test('a frozen peer beyond the neighbours is silent', () => {
    const [asker, , frozen] = addPeers(3, { discovery: false });
    frozen.stop(10_000);
    const { silent } = send(asker, { ...fetchCluster, idleMs: 1_000 })();
    expect(silent.map(({ name }) => name)).toEqual([getName(frozen)]);
  });

  test('a peer whose link to the asker is cut reports through another', () => {
    const [asker, , far] = addPeers(3);
    world.network.partition(asker, far, 'hold');
    pass(30_000);
    const { peers } = send(asker, { ...fetchCluster, idleMs: 12_000 })();
    expect(peers.map(({ name }) => name)).toContain(getName(far));
  });

  test('a neighbour that leaves is not awaited', () => {
    const [asker, , leaver] = addPeers(3);
    const getReply = send(asker, fetchNeighbours);
    leaver.leave();
    expect(getReply()).toMatchObject({ silent: [], isComplete: true });
  });

  test('the answer is incomplete if a neighbour links during the round', () => {
    const [asker, slow] = addPeers(2);
    slow.stop(2_000);
    const getReply = send(asker, fetchNeighbours);
    world.addPeer({ peers: [asker.url] });
    expect(getReply()).toMatchObject({ silent: [], isComplete: false });
  });

  test('a pause of the asker does not use up its limit', () => {
    const [asker, slow] = addPeers(2);
    slow.stop(3_300);
    const getReply = send(asker, { ...fetchNeighbours, withinMs: 1_000 });
    pass(50);
    asker.stop(3_000);
    expect(getReply()).toMatchObject({ silent: [], isComplete: true });
  });
});

describe('waiting until a target is covered here', () => {
  const toTarget = (writerId: WriterId, last: number) =>
    [[BUCKET, new VersionVector([[writerId, [1, last]]])]] as const;

  test('ends with the arrival of the last write', () => {
    const [waiter, writer] = addPeers(2);
    writer.set('key', '1');
    const getReply = send(waiter, {
      kind: 'awaitCovered',
      target: toTarget(writer.replica.core.writerId, 2),
    });
    pass(5_000);
    writer.set('key', '2');
    const { isCovered, ms } = getReply();
    expect(isCovered).toBe(true);
    expect(ms).toBeGreaterThan(5_000);
    expect(ms).toBeLessThan(5_000 + QUICK_MS);
  });

  test('lasts as long as writes arrive, and then runs out', () => {
    const [waiter, writer] = addPeers(2);
    writer.set('key', '0');
    const target = toTarget(writer.replica.core.writerId, 100);
    const getReply = send(waiter, { kind: 'awaitCovered', target, idleMs: 1_000 });
    for (let i = 1; i <= 6; i++) {
      pass(500);
      writer.set('key', String(i));
    }
    const { isCovered, ms } = getReply();
    expect(isCovered).toBe(false);
    expect(ms).toBeCloseTo(4_000, -3);
  });
});

test('a holder knows for how long visible writes skip it', () => {
  const [writer, holder] = addPeers(2);
  const isSkipped = (): boolean => holder.replica.ackResponder.isSkipped(world.now);
  const write = (): void => {
    writer.set('cart', String(world.now));
    const dots = VersionVector.fromDots([
      { writerId: writer.replica.core.writerId, seq: writer.bucket.ownSeq },
    ]);
    send(writer, { kind: 'awaitVisible', bucket: BUCKET, dots, scope: 'zone' })();
    pass(100);
  };
  write();
  expect(isSkipped()).toBe(false);

  world.network.getDistanceMs = () => 700;
  for (let i = 0; i < 20; i++) write();
  expect(isSkipped()).toBe(true);

  world.network.getDistanceMs = () => 0;
  for (let i = 0; i < 10; i++) write();
  expect(isSkipped()).toBe(false);
});
