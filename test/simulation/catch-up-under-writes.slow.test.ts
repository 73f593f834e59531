import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../simulator/world.ts';
import { DEFAULT_LOG_LIMITS } from '../../src/storage/log/log.ts';
import { LeaderCluster } from './leader/cluster.ts';

const RTT_MS = 800;
const WRITTEN_BYTES_PER_MS = 1_100;
const MISSED_BYTES = 1_400_000;
const CATCH_UP_MS = 15_000;
/** The settings of a real peer. */
const OPTIONS = {
  logLimits: DEFAULT_LOG_LIMITS,
  settings: {
    deltaChunkBytes: 2 ** 17,
    pingMs: 5_000,
    pingTimeoutMs: 15_000,
    leader: { heartbeatMs: 100, electionTimeoutMs: 2_000 },
  },
};

interface Sites {
  readonly world: World;
  readonly writer: SimPeer;
  readonly distant: SimPeer;
  readonly set: (key: string, value: string) => void;
}

function startGossipBucket(): Sites {
  const world = new World(1, { network: { delayMs: [1, 2] } });
  const writer = world.addPeer(OPTIONS);
  const distant = world.addPeer({ ...OPTIONS, peers: [buildPeerUrl(0)] });
  world.run(8_000);
  return { world, writer, distant, set: (key, value) => writer.set(key, value) };
}

function startLeaderBucket(): Sites {
  const cluster = new LeaderCluster(1);
  const peers = [0, 1, 2].map(() => cluster.add([0, 1, 2], OPTIONS));
  cluster.world.run(8_000);
  const writer = cluster.leaders[0] as SimPeer;
  const distant = peers.findLast((peer) => peer !== writer) as SimPeer;
  const set = (key: string, value: string): void =>
    cluster.send(writer, { do: 'write', ops: [{ key, value }], leaderOnlyAck: false });
  return { world: cluster.world, writer, distant, set };
}

/** Lets the distant peer miss `MISSED_BYTES`, and then keeps writing until the world ends. */
function missWrites({ world, distant, set }: Sites, valueBytes: number, toKey: (i: number) => string): void {
  const value = JSON.stringify('x'.repeat(valueBytes));
  const intervalMs = valueBytes / WRITTEN_BYTES_PER_MS;
  world.network.getDistanceMs = (from, to) => ([from, to].includes(distant) ? RTT_MS / 2 : 0);
  for (let i = 0; i < MISSED_BYTES / valueBytes; i++) {
    set(`missed${i}`, value);
    world.run(world.now + intervalMs);
  }
  const write = (i: number): void => {
    set(toKey(i), value);
    world.after(intervalMs, () => write(i + 1));
  };
  write(0);
}

function expectCatchUp({ world, writer, distant }: Sites): void {
  const countChunkBytes = (): number => world.network.sentBytes.get('chunk') ?? 0;
  const before = countChunkBytes();
  const end = world.now + CATCH_UP_MS;
  // The writes of the first two round trips precede the link, or travel on it.
  world.run(world.now + 2 * RTT_MS);
  const target = writer.bucket.vector.clone();
  expect(world.run(end, () => target.within(distant.bucket.vector))).toBe(true);
  // No further delta may repeat the writes that keep arriving.
  world.run(world.now + 5 * RTT_MS);
  expect(countChunkBytes() - before).toBeLessThan(2 * MISSED_BYTES);
}

describe.each([
  ['gossip', startGossipBucket],
  ['leader', startLeaderBucket],
])('under 1.1 MB/s of writes to a %s bucket, a peer at a round trip of 800 ms', (_, start) => {
  test.each([
    ['large values of new keys', 70_000, (i: number) => `new${i}`],
    ['small values of new keys', 10_000, (i: number) => `new${i}`],
    ['large values that replace the missed ones', 70_000, (i: number) => `missed${(7 * i) % 19}`],
    ['small values that replace the missed ones', 10_000, (i: number) => `missed${(7 * i) % 139}`],
  ])('catches up after a restart: %s', (_name, valueBytes, toKey) => {
    const sites = start();
    sites.distant.crash();
    missWrites(sites, valueBytes, toKey);
    sites.distant.start();
    expectCatchUp(sites);
  });

  test('catches up over a link that the new writes fill to 60%', () => {
    const sites = start();
    sites.world.network.getBytesPerMs = (_from, to) =>
      to === sites.distant ? WRITTEN_BYTES_PER_MS / 0.6 : Infinity;
    sites.distant.crash();
    missWrites(sites, 10_000, (i) => `new${i}`);
    sites.distant.start();
    expectCatchUp(sites);
  });
});
