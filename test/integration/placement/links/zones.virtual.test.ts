import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../../simulator/world.ts';
import { decodeMessage } from '../../../../src/protocol/codec.ts';
import { CatalogCluster, read } from '../core/cluster.ts';
import { buildDigest, chunk, op, TestReplica, vector } from '../../../unit/replica/builders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const FOR_EVER_MS = 1e7;
const ZONES = ['eu', 'us', 'ap'];
const getZone = ({ index }: SimPeer): number => index % ZONES.length;

/** Three zones of four peers, with 40 ms between zones. */
class ZonedCluster extends CatalogCluster {
  /** The receiver of each write that has crossed between zones, in a push or in a delta. */
  readonly crossings: SimPeer[] = [];
  readonly peers = Array.from({ length: 12 }, (_, i) => {
    const zone = ZONES[i % ZONES.length] as string;
    return this.add({ settings: { labels: { zone } } });
  });
  #lastKey = 0;

  constructor() {
    super();
    this.run(10_000);
    for (const a of this.peers) {
      for (const b of this.peers) {
        if (getZone(a) < getZone(b)) this.world.network.lagBetween(a, b, 40, FOR_EVER_MS);
      }
    }
    this.run(40_000);
    this.world.observer.delivered = (from, to, kind, bytes) => {
      if (getZone(from) === getZone(to)) return;
      if (kind !== 'push' && kind !== 'chunk') return;
      const message = decodeMessage(bytes);
      const recordCrossings = (frame: { count: number }): void => {
        for (let i = 0; i < frame.count; i++) this.crossings.push(to);
      };
      if (message.type === 'push') recordCrossings(message.frame);
      if (message.type === 'chunk') message.frames.forEach(recordCrossings);
    };
  }

  /** Writes a key, and returns whether all running peers have it after `withinMs`. */
  spreads(writer: SimPeer, withinMs: number, value = 'v'): boolean {
    const key = `k${++this.#lastKey}`;
    writer.set(key, value);
    this.run(withinMs);
    return this.world.running.every((peer) => read(peer, BUCKET, key) !== undefined);
  }
}

test('a write crosses into each other zone once, also if its value is large', () => {
  const cluster = new ZonedCluster();
  for (const writer of [...cluster.peers, ...cluster.peers]) expect(cluster.spreads(writer, 250)).toBe(true);
  expect(cluster.spreads(cluster.peers[0] as SimPeer, 2_000, 'x'.repeat(100_000))).toBe(true);
  // Each of the 25 writes enters two other zones.
  expect(cluster.crossings).toHaveLength(2 * 25);
}, 60_000);

test.each(['slow', 'dead'])(
  'a %s gateway is replaced within two seconds, and the writes in between still arrive',
  (fault) => {
    const cluster = new ZonedCluster();
    const writer = cluster.peers[0] as SimPeer;
    cluster.spreads(writer, 250);
    const gateway = cluster.crossings[0] as SimPeer;
    if (fault === 'dead') gateway.crash({ silent: true });
    else cluster.world.network.lagBetween(writer, gateway, 900, FOR_EVER_MS);
    // Until then, a write reaches the gateway's zone through the next regular announcement.
    expect(cluster.spreads(writer, 1_500)).toBe(true);
    writer.set('in between', 'v');
    cluster.run(500);
    for (let i = 0; i < 4; i++) expect(cluster.spreads(writer, 250)).toBe(true);
    expect(cluster.world.running.every((peer) => read(peer, BUCKET, 'in between'))).toBe(true);
  },
  60_000,
);

test('a delta comes from the own zone, and replaces a running delta from another zone', () => {
  const subject = new TestReplica({ labels: { zone: 'eu' }, pingTimeoutMs: 60_000 });
  const connect = (name: string, zone: string, has: string): ReturnType<TestReplica['connect']> => {
    const link = subject.connect(name, { hello: { zone, buckets: [buildDigest(has)] } });
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(has)]] });
    subject.advance(100);
    return link;
  };
  const far = connect('A', 'us', 'a:1-1000');
  const [running] = subject.sent('deltaRequest', far);
  const request = running?.request ?? 0;
  const near = connect('B', 'eu', 'a:1-500');
  subject.receive(far, chunk({ request, entries: [op('a', 1000, 1, 'k')] }));
  subject.advance(5_000);
  expect(subject.sent('cancel', far).length).toBe(1);
  expect(subject.sent('deltaRequest', near).length).toBe(1);
});
