import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { decodeMessage } from '../../src/protocol/codec.ts';

const PADDING = 'x'.repeat(100_000);
const BURST = Array.from({ length: 100 }, (_, number) => number);

const loseMessage = (seq: number) => (_from: SimPeer, _to: SimPeer, bytes: Uint8Array) => {
  const message = decodeMessage(bytes);
  return message.type === 'topic' && message.seq === seq ? undefined : bytes;
};

/** Starts three peers. In a chain, the last one is linked only to the second. */
function start(topology: 'mesh' | 'chain') {
  const world = new World(1, { network: { delayMs: [1, 5] } });
  const settings = { discovery: topology === 'mesh' };
  const publisher = world.addPeer({ settings });
  const second = world.addPeer({ settings, peers: [publisher.url] });
  const third = world.addPeer({ settings, peers: [second.url] });
  const received = new Map(world.peers.map((peer): [SimPeer, unknown[]] => [peer, []]));
  world.observer.handled = (peer, _input, { deliveries = [] }) => {
    for (const delivery of deliveries) {
      if ('lostAt' in delivery) received.get(peer)?.push('gap');
      if ('topic' in delivery) received.get(peer)?.push(Number(delivery.topic));
    }
  };
  const run = (ms: number): boolean => world.run(world.now + ms);
  const publish = (numbers: readonly number[]): void => {
    for (const request of numbers) {
      publisher.take({
        kind: 'publish',
        messages: [{ request, topic: String(request), message: `"${PADDING}"` }],
      });
    }
  };
  run(10_000);
  return { world, publisher, second, third, received, run, publish };
}

test.each(['mesh', 'chain'] as const)('a burst arrives in order in a %s', (topology) => {
  const { third, received, run, publish } = start(topology);
  publish(BURST);
  run(5_000);
  expect(received.get(third)).toEqual(BURST);
});

test('a frozen peer delays the others once, by less than a second, and then learns of its gap', () => {
  const { second, third, received, run, publish } = start('mesh');
  third.stop(2_000);
  publish(BURST);
  run(1_000);
  expect(received.get(second)).toEqual(BURST);
  publish([100]);
  run(20);
  expect(received.get(second)?.at(-1)).toBe(100);
  run(10_000);
  expect(received.get(third)?.at(-1)).toBe('gap');
});

test('heartbeats that overtake waiting messages do not make them look like duplicates', () => {
  const { publisher, second, third, received, run, publish } = start('mesh');
  const numbers = Array.from({ length: 130 }, (_, number) => number);
  third.stop(2_000);
  for (const number of numbers) {
    publish([number]);
    publisher.take({ kind: 'hostAlive', host: 'host' });
  }
  run(1_500);
  expect(received.get(second)).toEqual(numbers);
});

test('a peer that is cut off only from the publisher learns of its gap from a neighbour', () => {
  const { world, publisher, third, received, run, publish } = start('mesh');
  world.network.partition(publisher, third);
  publish([0]);
  run(10_000);
  expect(received.get(third)).toEqual(['gap']);
});

test('a thin link does not set the pace of the others', () => {
  const { world, second, third, received, run, publish } = start('mesh');
  world.network.getBytesPerMs = (_from, to) => (to === third ? 125 : Infinity);
  publish(BURST);
  run(1_000);
  expect(received.get(second)).toEqual(BURST);
});

test('after a partition, each peer behind it reports one gap, although no further message follows', () => {
  const { world, publisher, second, third, received, run, publish } = start('chain');
  publish([0]);
  run(100);
  world.network.partition(publisher, second);
  publish([1]);
  run(1_000);
  world.heal();
  run(20_000);
  expect(received.get(third)).toEqual([0, 'gap']);
  publish([2]);
  run(100);
  expect(received.get(second)).toEqual([0, 'gap', 2]);
});

test('a reconnection that loses nothing reports no gap', () => {
  const { world, publisher, second, received, run, publish } = start('chain');
  publish([0]);
  run(100);
  world.network.partition(publisher, second);
  world.heal();
  run(20_000);
  expect(received.get(second)).toEqual([0]);
});

test('a relayed message waits for a lost one for 2 seconds, and then follows a gap', () => {
  const { world, third, received, run, publish } = start('chain');
  world.network.tamper = loseMessage(2);
  publish([0, 1, 2, 3]);
  run(1_900);
  expect(received.get(third)).toEqual([0]);
  run(200);
  expect(received.get(third)).toEqual([0, 'gap', 2, 3]);
});

test('a new neighbour keeps its link while the first known message of a publisher waits', () => {
  const { world, third, received, run, publish } = start('chain');
  world.network.tamper = loseMessage(1);
  publish([0, 1]);
  run(100);
  world.network.tamper = undefined;
  const fourth = world.addPeer({ settings: { discovery: false }, peers: [third.url] });
  received.set(fourth, []);
  run(3_000);
  expect(fourth.hasLogged('link-refused')).toBe(false);
  expect(received.get(fourth)).toEqual(['gap']);
});

test('more than 16 MiB of messages do not wait for a lost one', () => {
  const { world, third, received, run, publish } = start('chain');
  const later = Array.from({ length: 180 }, (_, index) => 2 + index);
  world.network.tamper = loseMessage(2);
  publish([0, 1, ...later]);
  run(1_900);
  expect(received.get(third)).toEqual([0, 'gap', ...later]);
});

test('a restarted publisher does not overtake its own waiting messages', () => {
  const { world, publisher, third, received, run, publish } = start('chain');
  world.network.tamper = loseMessage(2);
  publish([0, 1, 2]);
  run(200);
  publisher.leave();
  run(100);
  publisher.start();
  run(1_000);
  publish([3]);
  run(3_000);
  expect(received.get(third)).toEqual([0, 'gap', 2, 3]);
});
