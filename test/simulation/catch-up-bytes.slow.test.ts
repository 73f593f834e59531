/** Counts the values that reach a distant peer, by any message, while it catches up under heavy writes. */
import { describe, expect, test } from '@jest/globals';
import { getMessageType } from '../../simulator/sim-network.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../simulator/world.ts';
import { type BucketName, CATALOG_BUCKET } from '../../src/model/base/ids.ts';
import type { BucketChange } from '../../src/model/placement/placement-view.ts';
import type { BucketDefinition } from '../../src/model/placement/statements.ts';
import { listStoredNames } from '../../src/model/placement/stored-names.ts';
import type { PeerVectors, ReplicaInput, ReplicaReply } from '../../src/replica/core/inputs-and-effects.ts';
import { listMissingWrites } from '../../src/services/cluster/missing-writes.ts';
import type { VersionVector } from '../../src/model/vector/version-vector.ts';
import { DEFAULT_LOG_LIMITS } from '../../src/storage/log/log.ts';
import { LeaderCluster } from './leader/cluster.ts';
import { getCopyState } from './placement/cluster.ts';

const RTT_MS = 800;
const WRITTEN_BYTES_PER_MS = 1_100;
const CATCH_UP_MS = 15_000;
/** A peer pushes a small value, and sends a large one on request. */
const SMALL = 20_000;
const LARGE = 70_000;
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
  readonly bucket: BucketName;
  readonly set: (key: string, value: string) => void;
}

/** Moves a peer away, and waits until all links have measured their round trip. */
function moveAway(world: World, distant: SimPeer): void {
  world.network.getDistanceMs = (from, to) => ([from, to].includes(distant) ? RTT_MS / 2 : 0);
  world.run(world.now + 12_000);
}

function startGossipBucket(nearPeers = 1): Sites {
  const world = new World(1, { network: { delayMs: [1, 2] } });
  const writer = world.addPeer(OPTIONS);
  const add = (): SimPeer => world.addPeer({ ...OPTIONS, peers: [writer.url] });
  for (let i = 1; i < nearPeers; i++) add();
  const distant = add();
  moveAway(world, distant);
  const set = (key: string, value: string): void => writer.write(BUCKET, { key, value });
  return { world, writer, distant, bucket: BUCKET, set };
}

/** Creates a bucket that only the writer holds. `move` places it on the distant peer. */
function startPlacedBucket(policy: 'lww' | 'leader'): Sites & { move: () => void } {
  const world = new World(1, { policies: { [CATALOG_BUCKET]: 'lww' }, network: { delayMs: [1, 2] } });
  const add = (site: string, peers: string[]): SimPeer =>
    world.addPeer({ ...OPTIONS, peers, settings: { ...OPTIONS.settings, labels: { site } } });
  const writer = add('near', []);
  const distant = add('far', [writer.url]);
  const submit = (change: BucketChange): unknown =>
    call(world, writer, (request) => ({ kind: 'changeBucket', request, change }));
  submit({ do: 'create', name: 'a', policy, on: ['site=near'] });
  moveAway(world, distant);
  const [definition] = writer.replica.core.placement.catalog.list() as [BucketDefinition];
  const [bucket] = listStoredNames(definition) as [BucketName];
  let request = 0;
  const set = (key: string, value: string): void => {
    if (policy === 'lww') return writer.write(bucket, { key, value });
    const command = { do: 'write', ops: [{ key, value }], leaderOnlyAck: false } as const;
    writer.take({ kind: 'commands', commands: [{ request: ++request, bucket, command, withinMs: 5_000 }] });
  };
  const move = (): unknown => submit({ do: 'update', name: 'a', id: definition.id, on: ['site=far'] });
  return { world, writer, distant, bucket, set, move };
}

function startLeaderBucket(): Sites {
  const cluster = new LeaderCluster(1);
  const { world } = cluster;
  const peers = [0, 1, 2].map(() => cluster.add([0, 1, 2], OPTIONS));
  world.run(8_000);
  const writer = cluster.leaders[0] as SimPeer;
  const distant = peers.findLast((peer) => peer !== writer) as SimPeer;
  moveAway(world, distant);
  const set = (key: string, value: string): void =>
    cluster.send(writer, { do: 'write', ops: [{ key, value }], leaderOnlyAck: false });
  return { world, writer, distant, bucket: BUCKET, set };
}

/** Writes 1.1 MB/s while the writer serves the bucket, and counts the values that the distant peer receives. */
class Load {
  written = 0;
  #received = 0;
  readonly #sites: Sites;
  readonly #intervalMs: number;
  #isStopped = false;

  constructor(sites: Sites, valueBytes: number, keyCount = Infinity) {
    const { world, writer, distant, bucket, set } = sites;
    this.#sites = sites;
    this.#intervalMs = valueBytes / WRITTEN_BYTES_PER_MS;
    world.observer.delivered = (_from, to, _kind, bytes) => {
      if (to === distant) this.#received += Math.floor(bytes.length / valueBytes);
    };
    const value = JSON.stringify('x'.repeat(valueBytes));
    const write = (): void => {
      if (this.#isStopped || getCopyState(writer, bucket) !== 'serving') return;
      set(`key${this.written % keyCount}`, value);
      this.written++;
      world.after(this.#intervalMs, write);
    };
    write();
  }

  /** Runs the world for the time of `count` writes. */
  runFor(count: number): void {
    const { world } = this.#sites;
    world.run(world.now + count * this.#intervalMs);
  }

  /** Runs until the distant peer has all writes so far. Returns whether that took at most `CATCH_UP_MS`. */
  catchUp(): boolean {
    const { world, writer, distant, bucket } = this.#sites;
    const target = writer.getBucket(bucket).vector.clone();
    const getVector = (): VersionVector => distant.getBucket(bucket).vector;
    return world.run(world.now + CATCH_UP_MS, () => target.within(getVector()));
  }

  /** Stops writing, and lets all transfers end. Returns the number of surplus values. */
  finish(): number {
    const { world } = this.#sites;
    world.run(world.now + 2 * RTT_MS);
    this.#isStopped = true;
    world.run(world.now + CATCH_UP_MS);
    return this.#received - this.written;
  }
}

/** Drops the messages that carry or announce the next `count` writes to the distant peer. Its links stay open. */
function loseWrites({ world, distant }: Sites, load: Load, count: number): void {
  const isBroadcast = (bytes: Uint8Array): boolean =>
    ['push', 'have', 'append'].includes(getMessageType(bytes));
  // The first write is still delivered.
  load.runFor(0.9);
  world.network.tamper = (_from, to, bytes) => (to === distant && isBroadcast(bytes) ? undefined : bytes);
  load.runFor(count);
  world.network.tamper = undefined;
}

/** Submits a request, and runs the world until its reply, for at most `CATCH_UP_MS`. */
function call(
  world: World,
  peer: SimPeer,
  build: (request: number) => ReplicaInput,
): ReplicaReply['outcome'] {
  const request = 2_000_000;
  let reply: ReplicaReply | undefined;
  world.observer.handled = (_peer, _input, { replies }) => {
    reply ??= replies.find((found) => found.request === request);
  };
  peer.take(build(request));
  world.run(world.now + CATCH_UP_MS, () => reply !== undefined);
  if (!reply) throw new Error('the request got no reply');
  return reply.outcome;
}

describe.each([
  ['gossip', () => startGossipBucket()],
  ['leader', startLeaderBucket],
])('a distant peer of a %s bucket receives at most twice the missing values', (_, start) => {
  test.each([
    [1, SMALL],
    [1, LARGE],
    [10, SMALL],
  ])('after an open link has lost %i of %i bytes', (missed, valueBytes) => {
    const sites = start();
    const load = new Load(sites, valueBytes);
    loseWrites(sites, load, missed);
    expect(load.catchUp()).toBe(true);
    expect(load.finish()).toBeLessThanOrEqual(missed);
  });

  test('after an open link has lost a value that a later write replaces', () => {
    const sites = start();
    const load = new Load(sites, SMALL, 30);
    loseWrites(sites, load, 1);
    expect(load.catchUp()).toBe(true);
    expect(load.finish()).toBeLessThanOrEqual(0);
  });
});

describe('a healed partition, on links that the writes fill to 60%', () => {
  test.each([
    ['has closed the links', () => startGossipBucket(2), 'drop', 1_000],
    ['has filled the send windows of a gossip bucket', () => startGossipBucket(2), 'hold', 6_000],
    ['has filled the send window of a leader', startLeaderBucket, 'hold', 6_000],
  ] as const)('that %s', (_, start, mode, partitionMs) => {
    const sites = start();
    const { world, distant } = sites;
    world.network.getBytesPerMs = (_from, to) => (to === distant ? WRITTEN_BYTES_PER_MS / 0.6 : Infinity);
    const load = new Load(sites, LARGE);
    for (const peer of world.peers.filter((other) => other !== distant)) {
      world.network.partition(peer, distant, mode);
    }
    world.run(world.now + partitionMs);
    world.network.heal();
    const missed = load.written;
    expect(load.catchUp()).toBe(true);
    expect(load.finish()).toBeLessThanOrEqual(missed);
  });

  test('that has held a ping, whose round trip then includes the partition', () => {
    const sites = startGossipBucket(2);
    const { world, distant } = sites;
    world.network.getBytesPerMs = (_from, to) => (to === distant ? WRITTEN_BYTES_PER_MS / 0.6 : Infinity);
    const load = new Load(sites, LARGE);
    for (const peer of world.peers.slice(0, -1)) world.network.partition(peer, distant, 'hold');
    world.run(world.now + 1_000);
    for (const link of distant.replica.core.links.keys()) distant.take({ kind: 'checkLink', link });
    world.run(world.now + 5_000);
    world.network.heal();
    expect(load.catchUp()).toBe(true);
  });
});

test('a distant peer fetches a large value whose request a busy link has lost', () => {
  const sites = startGossipBucket();
  const { world, distant } = sites;
  world.network.getBytesPerMs = (_from, to) => (to === distant ? WRITTEN_BYTES_PER_MS / 0.6 : Infinity);
  const load = new Load(sites, LARGE);
  world.run(world.now + 2 * RTT_MS);
  world.network.tamper = (_from, _to, bytes) => (getMessageType(bytes) === 'graft' ? undefined : bytes);
  load.runFor(1);
  world.network.tamper = undefined;
  expect(load.catchUp()).toBe(true);
  expect(load.finish()).toBeLessThanOrEqual(1);
});

describe('a move to a distant peer ends, and repeats at most the stored values', () => {
  test.each([
    ['lww', SMALL, Infinity],
    ['lww', LARGE, 2],
    ['leader', LARGE, Infinity],
  ] as const)('policy %s, values of %i bytes, %d keys', (policy, valueBytes, keyCount) => {
    const sites = startPlacedBucket(policy);
    const { world, writer, distant, bucket } = sites;
    const load = new Load(sites, valueBytes, keyCount);
    load.runFor(5);
    const stored = load.written;
    const { vector } = writer.getBucket(bucket);
    sites.move();
    expect(world.run(world.now + CATCH_UP_MS, () => !getCopyState(writer, bucket))).toBe(true);
    expect(vector.within(distant.getBucket(bucket).vector)).toBe(true);
    expect(load.finish()).toBeLessThanOrEqual(stored);
  });
});

describe('a backup at a distant peer gets the writes of all peers, and repeats at most the missing values', () => {
  test.each([
    [SMALL, Infinity],
    [LARGE, Infinity],
    [LARGE, 2],
  ])('values of %i bytes, %d keys', (valueBytes, keyCount) => {
    const sites = startGossipBucket();
    const { world, distant } = sites;
    const load = new Load(sites, valueBytes, keyCount);
    loseWrites(sites, load, 1);
    // These are the requests of src/services/backup/catch-up.ts.
    const idleMs = 12_000;
    const fetched = call(world, distant, (request) => ({
      kind: 'fetchVectors',
      request,
      scope: 'cluster',
      idleMs,
    }));
    const { peers } = fetched as { peers: readonly PeerVectors[] };
    const target = listMissingWrites([distant.bucket], peers);
    expect(target).toHaveLength(1);
    const outcome = call(world, distant, (request) => ({ kind: 'awaitCovered', request, target, idleMs }));
    expect(outcome).toEqual({ kind: 'covered', isCovered: true });
    expect(load.finish()).toBeLessThanOrEqual(1);
  });
});
