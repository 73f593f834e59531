/** An increment that is concurrent with the delete of a counter must bring back no deleted amount. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { type Entry, sealEntry } from '../../../src/model/entry.ts';
import { counterValue } from '../../../src/model/policies/counter.ts';
import { preparePinnedCopy } from '../../../src/model/policies/counter-deletes.ts';
import type { WriteContent } from '../../../src/model/policies/policy.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import type { Frame } from '../../../src/protocol/frame/frame.ts';
import { buildFrames } from '../../../src/protocol/frame/frame-builder.ts';
import { Violation } from '../violation.ts';
import { COUNTS, WriterWorld } from './writer-world.ts';

const SETTLE_MS = 5_000;
/** Two full scans of the tombstones. */
const COLLECTION_MS = 130_000;
const EVICT_AFTER_MS = 600_000;
const OPTIONS = { settings: { evictAfterMs: EVICT_AFTER_MS } };
const INCREMENT = { key: 'key', increment: 1 };
const DELETE = { key: 'key', value: null };

/** Two members, and a temporary peer whose borrowed id has the total 1. */
class CounterCluster {
  readonly world = new WriterWorld(1);
  readonly first = this.world.add([], OPTIONS);
  readonly second = this.world.add([this.first], OPTIONS);
  readonly pod: SimPeer;

  constructor() {
    const { world, first, second } = this;
    for (const member of [first, second]) member.set('key', 'value');
    const departed = world.addTemporary([first], OPTIONS);
    departed.write(COUNTS, INCREMENT);
    world.advance(SETTLE_MS);
    world.stop(departed);
    this.pod = world.addTemporary([first, second], OPTIONS);
    this.pod.set('key', 'value');
    world.advance(SETTLE_MS);
  }

  deleteDuringPartition(): void {
    this.world.network.split(new Set([this.pod]));
    this.first.write(COUNTS, DELETE);
    this.pod.write(COUNTS, INCREMENT);
    this.world.advance(COLLECTION_MS);
  }

  expectAfter(ms: number, { value, tombstones }: { value: number; tombstones: number }): void {
    this.world.advance(ms);
    for (const peer of this.world.running) {
      const actual = counterValue(peer.view.get(COUNTS, 'key'));
      if (actual !== value) throw new Violation('total', `${peer.url} reads ${actual}, not ${value}`);
      const stored = peer.getBucket(COUNTS).collectable;
      if (stored > tombstones) throw new Violation('tombstones', `${peer.url} keeps ${stored} tombstones`);
    }
  }
}

export const COUNTER_SCENARIOS: Readonly<Record<string, () => void>> = {
  'the amounts of earlier holders stay deleted, and the next increment frees the tombstone'() {
    const cluster = new CounterCluster();
    const { world, first, pod } = cluster;
    first.write(COUNTS, DELETE);
    pod.write(COUNTS, INCREMENT);
    cluster.expectAfter(EVICT_AFTER_MS + COLLECTION_MS, { value: 1, tombstones: 1 });
    world.add([first], OPTIONS);
    cluster.expectAfter(SETTLE_MS, { value: 1, tombstones: 1 });
    pod.write(COUNTS, INCREMENT);
    cluster.expectAfter(COLLECTION_MS, { value: 2, tombstones: 0 });
  },

  'a temporary peer that was partitioned during the delete adds only its new amount'() {
    const cluster = new CounterCluster();
    cluster.deleteDuringPartition();
    cluster.world.network.heal();
    cluster.expectAfter(EVICT_AFTER_MS + 2 * COLLECTION_MS, { value: 1, tombstones: 1 });
  },

  'a peer that has collected the tombstone early receives a copy'() {
    const cluster = new CounterCluster();
    const { world, second } = cluster;
    second.take({ kind: 'memory', state: 'full' });
    cluster.deleteDuringPartition();
    if (second.getBucket(COUNTS).collectable > 0) {
      throw new Violation('tombstones', 'the delete frees no memory');
    }
    world.network.heal();
    cluster.expectAfter(EVICT_AFTER_MS + 2 * COLLECTION_MS, { value: 1, tombstones: 1 });
  },

  'a peer that has only read borrows a writer id for its copy'() {
    const cluster = new CounterCluster();
    const { world, first, second } = cluster;
    const departed = world.addTemporary([first], OPTIONS);
    departed.set('key', 'value');
    world.advance(SETTLE_MS);
    world.stop(departed);
    // Only the reader keeps the tombstone.
    world.addTemporary([first, second], OPTIONS);
    world.advance(SETTLE_MS);
    for (const member of [first, second]) member.take({ kind: 'memory', state: 'full' });
    cluster.deleteDuringPartition();
    const { size } = world.checks.writerIds;
    world.network.heal();
    cluster.expectAfter(2 * COLLECTION_MS, { value: 1, tombstones: 2 });
    if (world.checks.writerIds.size > size) throw new Violation('piled up', 'the copy has a new writer id');
  },

  'a pinned copy waits for its survivor'() {
    const cluster = new CounterCluster();
    const { world, first, second, pod } = cluster;
    cluster.deleteDuringPartition();
    // A third peer has seen both writes. Only its copy of the tombstone reaches the members.
    const [tombstone] = first.view.get(COUNTS, 'key') as [Entry];
    const content = preparePinnedCopy([tombstone, ...pod.view.get(COUNTS, 'key')], tombstone) as WriteContent;
    const writerId = world.random.id() as WriterId;
    const copy = sealEntry({ ...content, key: 'key', writerId, seq: 1, stamp: createStamp(world.time) });
    const [frame] = buildFrames(COUNTS, [copy]) as [Frame];
    const push = encodeMessage({ type: 'push', hops: 1, frame });
    for (const link of second.replica.core.links.keys()) world.network.send(second, link, push);
    world.advance(EVICT_AFTER_MS + COLLECTION_MS);
    world.network.heal();
    cluster.expectAfter(COLLECTION_MS, { value: 1, tombstones: 1 });
  },

  'members take over the total of a departed peer without its deleted amount'() {
    const cluster = new CounterCluster();
    const { world, first, pod } = cluster;
    first.write(COUNTS, DELETE);
    pod.write(COUNTS, INCREMENT);
    world.advance(SETTLE_MS);
    world.stop(pod);
    cluster.expectAfter(EVICT_AFTER_MS + 2 * COLLECTION_MS, { value: 1, tombstones: 0 });
    world.addTemporary([first], OPTIONS).write(COUNTS, INCREMENT);
    cluster.expectAfter(SETTLE_MS, { value: 2, tombstones: 0 });
  },

  'the tombstone is collected once no increment can arrive'() {
    const cluster = new CounterCluster();
    const { world, first, second } = cluster;
    first.write(COUNTS, DELETE);
    cluster.expectAfter(EVICT_AFTER_MS + COLLECTION_MS, { value: 0, tombstones: 0 });
    // The total of a member needs no grace period.
    second.write(COUNTS, INCREMENT);
    world.advance(SETTLE_MS);
    first.write(COUNTS, DELETE);
    cluster.expectAfter(COLLECTION_MS, { value: 0, tombstones: 0 });
  },
};
