import { expect, test } from '@jest/globals';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { stat } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getSeed } from '../../tools/seeds.ts';
import { ROOT } from '../../tools/virtual/clock.ts';
import { World } from '../../tools/virtual/world.ts';
import { waitForLeader } from '../../tools/voters.ts';

const DATE = Date.UTC(2030, 0);
const TTL_MS = 5_000;
const NAMES = ['one', 'two', 'three'];

interface Member {
  readonly peer: Peer;
  readonly front: Proxy;
  /** The proxies of its links, and its front. */
  readonly proxies: readonly Proxy[];
}

/** Opens three voters with data on disk. All their connections pass through proxies. */
async function openMembers(fixture: PeerFixture): Promise<Member[]> {
  const ports = await findFreePorts(NAMES.length);
  const links: { from: number; to: number; proxy: Proxy }[] = [];
  for (const from of ports) {
    for (const to of ports.filter((port) => port !== from)) {
      links.push({ from, to, proxy: fixture.track(await Proxy.to(to)) });
    }
  }
  const opening = ports.map(async (port, i) => {
    const peer = await fixture.open(NAMES[i] as string, {
      port,
      // No link may bypass the proxies.
      advertise: `http://127.0.0.1:${i + 1}`,
      peers: links.filter(({ from }) => from === port).map(({ proxy }) => proxy.port),
      gossip: { discovery: false },
    });
    const front = fixture.track(await Proxy.to(port));
    const own = links.filter(({ from, to }) => from === port || to === port);
    return { peer, front, proxies: [front, ...own.map(({ proxy }) => proxy)] };
  });
  return Promise.all(opening);
}

async function runScenario(record: (event: unknown) => void): Promise<void> {
  await using fixture = new PeerFixture({
    cluster: 'repeatable',
    buckets: { default: { policy: 'leader' } },
  });
  const members = await openMembers(fixture);
  const leader = await waitForLeader(members.map(({ peer }) => peer));
  const others = members.filter(({ peer }) => peer !== leader);
  const { front, proxies } = members.find(({ peer }) => peer === leader) as Member;
  const endpoints = [front, ...others.map((other) => other.front)].map(
    ({ port }) => `http://localhost:${port}`,
  );
  const client = fixture.track(await connect({ endpoints, balance: 'round-robin', discover: false }));
  record(await client.set('short', 1, { ttlMs: TTL_MS }));
  for (const proxy of proxies) proxy.partition();
  record((await waitForLeader(others.map(({ peer }) => peer))).id);
  record(await client.set('seat', 'Ada'));
  for (const proxy of proxies) proxy.heal();
  await eventually('the old leader has the write', () => leader.get('seat'));
  await eventually('the key has expired', async () => (await client.get('short')) === undefined);
  record((await leader.status()).buckets['default']?.hash);
}

/** Returns the results of the scenario and the size of each read of each client socket, with their times. */
async function trace(seed: number): Promise<string[]> {
  await using _world = new World(seed, DATE);
  const startedAt = performance.now();
  const events: string[] = [];
  const record = (event: unknown): void => {
    events.push(`${performance.now() - startedAt} ${JSON.stringify(event)}`);
  };
  const observe = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    const push = socket.push.bind(socket);
    socket.push = (bytes: Buffer | null): boolean => {
      record([socket.remotePort, bytes?.length]);
      return push(bytes);
    };
  };
  subscribe('net.client.socket', observe);
  try {
    await ROOT.runInAsyncScope(() => runScenario(record));
  } finally {
    unsubscribe('net.client.socket', observe);
  }
  return events;
}

test('a seed repeats an election, a partition, a failover and an expiry, and another seed does not', async () => {
  const seed = getSeed();
  const first = await trace(seed);
  expect(first.length).toBeGreaterThan(500);
  // Jest, or a timer that an earlier file has left in this worker, can use a file at any real moment.
  using _intruder = setInterval(() => void stat(import.meta.filename), 5);
  expect(await trace(seed)).toEqual(first);
  expect(await trace(seed + 1)).not.toEqual(first);
}, 120_000);
