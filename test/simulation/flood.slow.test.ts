import { beforeEach, describe, expect, test } from '@jest/globals';
import type { LinkId, PeerSessionId } from '../../src/model/base/ids.ts';
import { highest } from '../../src/model/base/intervals.ts';
import { MAX_VALUE_TRANSFER_MS } from '../../src/model/base/supported-links.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';
import type { RequestOutcome, Quorum } from '../../src/replica/core/inputs-and-effects.ts';
import { decodeMessage, encodeMessage } from '../../src/protocol/codec.ts';
import type { PeerMessage } from '../../src/protocol/messages.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl, World } from '../../simulator/world.ts';
import { isLong } from '../tools/long.ts';

let world: World;
/** The messages that each peer received, in order. */
let received: Map<SimPeer, string[]>;
let outcomes: Map<number, RequestOutcome>;

function startCluster(seed: number, count: number, fullMeshMaxPeers = 50): SimPeer[] {
  world = new World(seed);
  received = new Map();
  outcomes = new Map();
  world.observer = {
    handled: (peer, _input, { deliveries = [], replies }) => {
      const messages = deliveries.filter((delivery) => 'topic' in delivery).map(({ message }) => message);
      const hosts = deliveries.filter((delivery) => 'host' in delivery).map(({ host }) => host);
      const inbox = received.get(peer) ?? [];
      inbox.push(...messages, ...hosts);
      received.set(peer, inbox);
      for (const { request, outcome } of replies) {
        if ('kind' in outcome) outcomes.set(request, outcome);
      }
    },
  };
  for (let i = 0; i < count; i++) {
    world.addPeer({
      peers: i === 0 ? [] : [buildPeerUrl(world.random.integer(0, i - 1))],
      settings: { fullMeshMaxPeers },
    });
    world.run(world.now + 100);
  }
  world.run(world.now + 20_000);
  return [...world.peers];
}

const publish = (peer: SimPeer | undefined, message: string): void =>
  peer?.take({ kind: 'publish', messages: [{ request: 0, topic: 'news', message }] });
const getReceived = (peer: SimPeer): readonly string[] => received.get(peer) ?? [];
const topicsSent = (): number => world.network.sent.get('topic') ?? 0;

test('in a partial view, the heartbeats of a host reach exactly the peers on its side of a partition', () => {
  const [host, ...others] = startCluster(4, 16, 8) as [SimPeer, ...SimPeer[]];
  /** Sends three heartbeats, and returns the peers that received none of them. */
  const findUnreached = (name: string): SimPeer[] => {
    for (let i = 0; i < 3; i++) {
      host.take({ kind: 'hostAlive', host: name });
      world.run(world.now + 1_000);
    }
    return others.filter((peer) => !getReceived(peer).includes(name));
  };
  const isolated = others.at(-1) as SimPeer;
  expect(host.replica.core.isPartialView).toBe(true);
  expect(findUnreached('before')).toHaveLength(0);
  for (const peer of world.peers) {
    if (peer !== isolated) world.network.partition(peer, isolated);
  }
  const unreached = findUnreached('during');
  expect(unreached.map(({ url }) => url)).toEqual([isolated.url]);
  world.heal();
  world.run(world.now + 30_000);
  expect(findUnreached('after')).toHaveLength(0);
});

test('a peer that receives a slow message repeats the heartbeats behind it, until they are too old', () => {
  world = new World(1);
  const settings = { discovery: false };
  const chain = [0, 1, 2, 3].map((i) =>
    world.addPeer({ peers: i === 0 ? [] : [buildPeerUrl(i - 1)], settings }),
  );
  const [upstream, host, receiver, last] = chain as [SimPeer, SimPeer, SimPeer, SimPeer];
  world.run(world.now + 20_000);
  const repeatedAt = new Map(chain.map((peer) => [peer, [] as number[]]));
  world.observer = {
    handled: (peer, _input, { deliveries = [] }) => {
      if (deliveries.some((delivery) => 'isDelayed' in delivery)) repeatedAt.get(peer)?.push(world.now);
    },
  };
  host.take({ kind: 'hostAlive', host: `${host.replica.peerId}.0123456789` });
  const sentAt = world.now;
  const links = [...receiver.replica.core.links.values()];
  const link = links.find(({ hello }) => hello?.peer === host.replica.peerId)?.id as LinkId;
  while (world.now < sentAt + MAX_VALUE_TRANSFER_MS + 10_000) {
    world.run(world.now + 100);
    receiver.take({ kind: 'receiving', link });
  }
  const times = [sentAt, ...(repeatedAt.get(last) ?? [])];
  const gaps = times.slice(1).map((time, i) => time - (times[i] ?? 0));
  expect(Math.max(...gaps)).toBeLessThan(1_500);
  expect(Math.abs(Math.max(...times) - sentAt - MAX_VALUE_TRANSFER_MS)).toBeLessThan(1_500);
  expect(repeatedAt.get(upstream)).toEqual([]);
});

test('among 30 hosts, every heartbeat reaches every peer, and a peer sends fewer than 30 messages per second', () => {
  const peers = startCluster(4, 30, 8);
  const seconds = 4;
  for (let second = 0; second < seconds; second++) {
    for (const peer of peers) {
      peer.take({ kind: 'hostAlive', host: peer.url });
      world.run(world.now + 1_000 / peers.length);
    }
  }
  expect(world.network.sent.get('hostAlive')).toBeLessThan(30 * seconds * peers.length);
  world.run(world.now + 1_000);
  for (const peer of peers) expect(getReceived(peer)).toHaveLength(seconds * (peers.length - 1));
});

test('the heartbeats of 100 hosts leave a fifth of a link of 64 kbit/s free', () => {
  const peers = startCluster(4, 100, 12);
  const seconds = 3;
  const bytesByLink = new Map<string, number>();
  world.network.tamper = (from, to, bytes) => {
    const link = `${from.url} ${to.url}`;
    if (decodeMessage(bytes).type !== 'hostAlive') return bytes;
    bytesByLink.set(link, (bytesByLink.get(link) ?? 0) + bytes.length);
    return bytes;
  };
  for (let second = 0; second < seconds; second++) {
    for (const peer of peers) {
      peer.take({ kind: 'hostAlive', host: `${peer.replica.peerId}.0123456789` });
      world.run(world.now + 1_000 / peers.length);
    }
  }
  world.run(world.now + 2_000);
  for (const peer of peers) expect(getReceived(peer)).toHaveLength(seconds * (peers.length - 1));
  const bitsPerSecond = (8 * Math.max(...bytesByLink.values())) / seconds;
  expect(bitsPerSecond).toBeLessThan(0.8 * 64_000);
}, 180_000);

describe('topics', () => {
  test.each([
    { overlay: 'a full mesh', count: 12, fullMeshMaxPeers: 50, copies: 1 },
    { overlay: 'a partial view', count: isLong ? 60 : 24, fullMeshMaxPeers: 12, copies: 4 },
  ])(
    'every peer in $overlay receives each message once, at the cost of $copies copies',
    ({ count, fullMeshMaxPeers, copies }) => {
      const peers = startCluster(1, count, fullMeshMaxPeers);
      for (let i = 0; i < 30; i++) {
        publish(peers[0], `${i}`);
        world.run(world.now + 50);
      }
      const before = topicsSent();
      for (let i = 30; i < 40; i++) publish(peers[0], `${i}`);
      world.run(world.now + 1_000);
      const last = Array.from({ length: 10 }, (_, i) => `${30 + i}`);
      for (const peer of peers) {
        expect(new Set(getReceived(peer)).size).toBe(getReceived(peer).length);
        expect(getReceived(peer)).toEqual(expect.arrayContaining(last));
        expect(getReceived(peer)).toHaveLength(40);
      }
      const sendsPerMessage = (topicsSent() - before) / last.length;
      const receivers = count - 1;
      expect(sendsPerMessage).toBeLessThan(1.15 * copies * receivers);
    },
  );

  test('a peer partitioned only from the sender receives messages through others within two seconds', () => {
    const [sender, , partitioned] = startCluster(2, 4) as [SimPeer, SimPeer, SimPeer];
    world.network.partition(sender, partitioned, 'drop');
    world.network.partition(partitioned, sender, 'drop');
    const until = world.now + 10_000;
    for (let i = 0; world.now < until; i++) {
      publish(sender, `${i}`);
      world.run(world.now + 100);
    }
    expect(getReceived(partitioned).at(-1)).toBe('99');
    expect(getReceived(partitioned).length).toBeGreaterThan(75);
    expect(new Set(getReceived(partitioned)).size).toBe(getReceived(partitioned).length);
  });

  test('a message changes no stored state and leaves no timers running', () => {
    const [sender] = startCluster(3, 3);
    const traces = (): unknown =>
      world.peers.map(({ disk, bucket }) => [disk.files.size, bucket.vector.count()]);
    const before = traces();
    publish(sender, '"gone"');
    world.run(world.now + 30_000);
    expect(traces()).toEqual(before);
    const { steps } = world;
    world.run(world.now + 10_000);
    // A finished broadcast must not keep waking the peers.
    const stepsPerPeer = (world.steps - steps) / world.peers.length;
    expect(stepsPerPeer).toBeLessThan(60);
  });
});

describe('write confirmation', () => {
  let requests = 1000;
  /** Writes a key and requests its confirmation. Returns a function that reads the outcome. */
  function confirm(peer: SimPeer, wanted: Quorum, withinMs = 5_000): () => RequestOutcome | undefined {
    const request = ++requests;
    peer.set(`k${request}`, 'v');
    const { writerId } = peer.replica.core;
    const seq = highest(peer.bucket.vector.get(writerId));
    peer.take({
      kind: 'confirm',
      request,
      bucket: BUCKET,
      dots: VersionVector.fromDots([{ writerId, seq }]),
      wanted,
      withinMs,
    });
    return () => outcomes.get(request);
  }

  beforeEach(() => {
    requests += 100;
  });

  test.each<[Quorum, number]>([
    [1, 1],
    [2, 2],
    ['majority', 3],
    ['all', 5],
  ])('waits for %p of five members', (wanted, holders) => {
    const peers = startCluster(4, 5);
    const outcome = confirm(peers[0] as SimPeer, wanted);
    expect(world.run(world.now + 1_000, () => outcome() !== undefined)).toBe(true);
    const found = outcome() as Extract<RequestOutcome, { kind: 'confirmed' }>;
    expect(found).toMatchObject({ isReached: true, members: 5 });
    expect(found.holders).toHaveLength(holders);
  });

  test('does not reach a majority when three of five members are down, and lists the two that have the write', () => {
    const peers = startCluster(5, 5);
    for (const peer of peers.slice(2)) peer.crash();
    const outcome = confirm(peers[0] as SimPeer, 'majority');
    world.run(world.now + 4_900);
    expect(outcome()).toBeUndefined();
    world.run(world.now + 200);
    expect(outcome()).toMatchObject({
      isReached: false,
      members: 5,
      holders: [expect.any(String), expect.any(String)],
    });
  });

  test('in a partial view, collects responses from non-neighbours, including one that restarts before the timeout', () => {
    const peers = startCluster(6, isLong ? 40 : 20, 10);
    (peers[7] as SimPeer).crash();
    const outcome = confirm(peers[0] as SimPeer, 'all', 60_000);
    world.run(world.now + 3_000);
    expect(outcome()).toBeUndefined();
    (peers[7] as SimPeer).start();
    expect(world.run(world.now + 30_000, () => outcome() !== undefined)).toBe(true);
    expect(outcome()).toMatchObject({ isReached: true, members: peers.length });
  });

  test('shares one request per second among all waiting callers', () => {
    const peers = startCluster(9, 5);
    (peers[4] as SimPeer).crash();
    const requestsSent = (): number => world.network.sent.get('ackRequest') ?? 0;
    const responsesSent = (): number => world.network.sent.get('ackResponse') ?? 0;
    const waits: (() => RequestOutcome | undefined)[] = [];
    const before = { requests: requestsSent(), responses: responsesSent() };
    for (let i = 0; i < 1_000; i++) {
      const wanted = i % 2 === 0 ? 'all' : 4;
      waits.push(confirm(peers[0] as SimPeer, wanted, 10_000));
      world.run(world.now + 3);
    }
    world.run(world.now + 1_000);
    const isReached = (wait: () => RequestOutcome | undefined): boolean => wait()?.kind === 'confirmed';
    // One of five peers is down, so only the half that waits for four peers has finished.
    expect(waits.filter(isReached)).toHaveLength(500);
    expect(requestsSent() - before.requests).toBeLessThanOrEqual(5 * 4);
    expect(responsesSent() - before.responses).toBeLessThanOrEqual(3 * 1_100);
  });

  test.each<Quorum>(['all', 3])('an evicted peer that has the write does not count towards %p', (wanted) => {
    const [writer, holder, away] = startCluster(5, 3) as [SimPeer, SimPeer, SimPeer];
    away.crash();
    const outcome = confirm(writer, wanted);
    world.run(world.now + 1_500);
    writer.request({ kind: 'evict', target: holder.replica.peerId });
    // Three peers then have the write, but one is evicted. For 'all', a member must still lack it.
    if (wanted !== 'all') away.start();
    world.run(world.now + 4_000);
    expect(outcome()).toMatchObject({ isReached: false, members: 2 });
    expect(outcome()).not.toMatchObject({ holders: expect.arrayContaining([holder.replica.peerId]) });
  });

  function confirmDots(peer: SimPeer, dots: VersionVector, wanted: Quorum): RequestOutcome | undefined {
    const request = ++requests;
    peer.take({ kind: 'confirm', request, bucket: BUCKET, dots, wanted, withinMs: 3_000 });
    world.run(world.now + 4_000, () => outcomes.has(request));
    return outcomes.get(request);
  }

  test('a request that names no writes still needs fresh responses from a quorum', () => {
    const [requester, ...others] = startCluster(5, 3) as [SimPeer, SimPeer, SimPeer];
    expect(confirmDots(requester, new VersionVector(), 'all')).toMatchObject({ isReached: true });
    for (const peer of others) peer.crash();
    expect(confirmDots(requester, new VersionVector(), 'majority')).toMatchObject({ isReached: false });
  });

  test('a peer counts only if it has the requested writes of every writer id', () => {
    const [requester, writer, away] = startCluster(5, 3) as [SimPeer, SimPeer, SimPeer];
    writer.set('early', 'v');
    world.run(world.now + 1_000);
    expect(confirmDots(requester, requester.bucket.vector.clone(), 'all')).toMatchObject({ isReached: true });
    away.crash();
    requester.set('late', 'v');
    world.run(world.now + 100);
    expect(confirmDots(requester, requester.bucket.vector.clone(), 'all')).toMatchObject({
      isReached: false,
    });
    expect(confirmDots(requester, requester.bucket.vector.clone(), 2)).toMatchObject({ isReached: true });
  });

  test('does not reach "all" when no peer is durable', () => {
    startCluster(7, 1);
    const outcome = confirm(world.addPeer({ durable: false }), 'all', 100);
    world.run(world.now + 200);
    expect(outcome()).toMatchObject({ isReached: false });
  });

  test('does not count a non-durable peer towards the quorum', () => {
    const [writer] = startCluster(7, 2) as [SimPeer];
    world.addPeer({ peers: [buildPeerUrl(0)], durable: false });
    world.run(world.now + 5_000);
    const outcome = confirm(writer, 3);
    world.run(world.now + 6_000);
    expect(outcome()).toMatchObject({ isReached: false, members: 2 });
  });
});

test('a flood of messages with forged senders causes no duplicate delivery and no endless forwarding', () => {
  const peers = startCluster(8, 5);
  const from = peers[4] as SimPeer;
  const flood = (n: number): PeerMessage => ({
    type: 'topic',
    peer: from.replica.core.self.peer,
    sender: `made-up-${String(n).padStart(13, '0')}` as PeerSessionId,
    n: 1,
    hops: 2,
    seq: 1,
    topic: 'news',
    message: String(n),
  });
  const target = peers[0] as SimPeer;
  const [link] = [...target.replica.core.links.values()].filter(({ hello }) => hello?.url === from.url);
  for (let i = 0; i < 50; i++) {
    const messages = Array.from({ length: 200 }, (_, j) => encodeMessage(flood(200 * i + j)));
    target.take({
      kind: 'received',
      messages: messages.map((bytes) => ({ link: link?.id as LinkId, bytes })),
    });
    world.run(world.now + 10);
  }
  world.run(world.now + 1_000);
  const sent = topicsSent();
  world.run(world.now + 5_000);
  expect(topicsSent()).toBe(sent);
  for (const peer of peers) expect(new Set(getReceived(peer)).size).toBe(getReceived(peer).length);
});

test.each([
  { overlay: 'a full mesh', count: 6, fullMeshMaxPeers: 50 },
  { overlay: 'a partial view', count: 20, fullMeshMaxPeers: 8 },
])(
  'every peer in $overlay answers each status query once, even if the previous route has just failed',
  ({ count, fullMeshMaxPeers }) => {
    const [requester] = startCluster(3, count, fullMeshMaxPeers) as [SimPeer];
    const answered: string[] = [];
    world.observer = {
      handled: (peer, _input, { deliveries = [] }) => {
        for (const status of deliveries.filter((delivery) => 'type' in delivery)) {
          if (status.type === 'statusResponse') {
            answered.push(status.text);
          } else {
            world.after(1, () =>
              peer.take({ kind: 'statusResponse', to: status.sender, round: status.round, text: peer.url }),
            );
          }
        }
      },
    };
    const [link] = requester.replica.core.links.values();
    const other = world.peers.find(({ replica }) => replica.peerId === link?.hello?.peer) as SimPeer;
    for (let round = 1; round <= 4; round++) {
      if (round === 3) world.network.partition(requester, other, 'lose');
      requester.take({ kind: 'statusRequest', round, traced: [] });
      world.run(world.now + 500);
      const responders = world.peers.slice(1).map(({ url }) => url);
      expect(answered.toSorted()).toEqual(responders.sort());
      answered.length = 0;
    }
  },
);

test('a status query, which floods a full mesh, causes no comparison and changes no subscription', () => {
  const [requester] = startCluster(3, 4) as [SimPeer];
  for (let round = 1; round <= 3; round++) {
    requester.take({ kind: 'statusRequest', round, traced: [] });
    world.run(world.now + 1_000);
  }
  expect(world.network.sent.get('statusRequest')).toBe(3 * 9);
  expect(world.network.sent.get('seenSeqs')).toBeUndefined();
  expect(world.network.sent.get('subscribeSender')).toBeUndefined();
});
