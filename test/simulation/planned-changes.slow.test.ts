/** A peer that restarts, pauses, joins or leaves must not disturb the transient messages between other peers. */
import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import type { SimPeerOptions } from '../../simulator/sim-peer-options.ts';
import { BUCKET, buildPeerUrl, World } from '../../simulator/world.ts';
import { findLink } from '../../src/replica/core/replica-core.ts';
import { sampleRows } from '../tools/long.ts';

const SEEDS = [0, 1, 2].map(buildPeerUrl);
type GetOptions = (index: number) => Partial<SimPeerOptions>;

/** A cluster whose last peer publishes numbered messages. */
class PublishingCluster {
  readonly world: World;
  readonly publisher: SimPeer;
  /** Shorter than the delay of a link, so that a message on a new path overtakes earlier ones. */
  intervalMs = 10;
  readonly #getOptions: GetOptions;
  /** The next message that each subscriber expects. A gap or a wrong message makes it `NaN`. */
  readonly #expected = new Map<SimPeer, number>();
  #published = 0;

  constructor(seed: number, size: number, getOptions: GetOptions = () => ({})) {
    const world = new World(seed, { network: { delayMs: [1, 20] } });
    this.world = world;
    this.#getOptions = getOptions;
    for (let i = 0; i < size; i++) {
      this.#expected.set(this.#add(), 0);
      world.run(world.now + 300);
    }
    world.run(world.now + 10_000);
    this.publisher = world.peers.at(-1) as SimPeer;
    world.observer.handled = (peer, _input, { deliveries = [] }) => {
      for (const delivery of deliveries) {
        if ('lostAt' in delivery) this.#receive(peer, NaN);
        if ('topic' in delivery) this.#receive(peer, Number(delivery.message));
      }
    };
    this.publishFor(300);
  }

  #add(): SimPeer {
    return this.world.addPeer({ peers: SEEDS, ...this.#getOptions(this.world.peers.length) });
  }

  #receive(peer: SimPeer, number: number): void {
    const expected = this.#expected.get(peer);
    if (expected === undefined) return;
    // A new subscriber first receives the messages that were in transit.
    if (number < expected) return;
    this.#expected.set(peer, number === expected ? number + 1 : NaN);
  }

  listRelays(): SimPeer[] {
    const { core } = this.publisher.replica;
    return this.world.running.filter(({ replica }) => findLink(core, replica.peerId)).slice(0, 3);
  }

  publishFor(ms: number): void {
    for (let elapsed = 0; elapsed < ms; elapsed += this.intervalMs) {
      this.publisher.take({
        kind: 'publish',
        messages: [{ request: 0, topic: 'news', message: `${this.#published}` }],
      });
      this.#published++;
      this.world.run(this.world.now + this.intervalMs);
    }
  }

  #subscribeAfterStart(peer: SimPeer): void {
    this.publishFor(500);
    this.#expected.set(peer, this.#published);
    this.publishFor(300);
  }

  join(): void {
    this.#subscribeAfterStart(this.#add());
  }

  #stop(peer: SimPeer): void {
    this.#expected.delete(peer);
    peer.leave();
    this.publishFor(300);
  }

  restart(peer: SimPeer): void {
    this.#stop(peer);
    peer.start();
    this.#subscribeAfterStart(peer);
  }

  decommission(peer: SimPeer): void {
    peer.take({ kind: 'retire' });
    this.publishFor(300);
    this.#stop(peer);
  }

  /** Lists the subscribers that have not received every message, in order and without a gap. */
  listLosers(): string[] {
    this.world.run(this.world.now + 500);
    return [...this.#expected].filter(([, next]) => next !== this.#published).map(([peer]) => peer.url);
  }
}

describe.each(sampleRows([1, 2, 3, 4, 5, 6], 1))('seed %i', (seed) => {
  describe('no subscriber misses a message', () => {
    test.each<[string, number, GetOptions]>([
      ['a full mesh', 5, () => ({})],
      ['a partial view', 20, () => ({})],
      ['three zones', 18, (index) => ({ settings: { labels: { zone: `zone-${index % 3}` } } })],
      ['a cluster with temporary peers', 7, (index) => ({ settings: { temporary: index >= 3 } })],
      ['a cluster without discovery', 7, () => ({ discovery: false })],
    ])('while the relays of %s restart', (_name, size, getOptions) => {
      const cluster = new PublishingCluster(seed, size, getOptions);
      for (const relay of cluster.listRelays()) cluster.restart(relay);
      expect(cluster.listLosers()).toEqual([]);
    });

    test('while relays pause', () => {
      const cluster = new PublishingCluster(seed, 20);
      cluster.intervalMs = 50;
      for (const relay of cluster.listRelays()) {
        relay.stop(3_000);
        cluster.publishFor(3_200);
      }
      expect(cluster.listLosers()).toEqual([]);
    });

    test('while relays are decommissioned', () => {
      const cluster = new PublishingCluster(seed, 20);
      for (const relay of cluster.listRelays()) cluster.decommission(relay);
      expect(cluster.listLosers()).toEqual([]);
    });

    test.each([12, 20])('while peers join %i others', (size) => {
      const cluster = new PublishingCluster(seed, size);
      for (let i = 0; i < 3; i++) cluster.join();
      cluster.intervalMs = 30;
      cluster.publishFor(7_000);
      expect(cluster.publisher.replica.isPartialView).toBe(true);
      expect(cluster.listLosers()).toEqual([]);
    });

    test('while the cluster shrinks to a full mesh', () => {
      const cluster = new PublishingCluster(seed, 15);
      const { world } = cluster;
      cluster.intervalMs = 50;
      for (const peer of world.peers.slice(3, 10)) cluster.decommission(peer);
      const hasSwitched = (): boolean => world.running.some(({ replica }) => !replica.isPartialView);
      for (let i = 0; i < 300 && !hasSwitched(); i++) cluster.publishFor(1_000);
      cluster.publishFor(10_000);
      expect(hasSwitched()).toBe(true);
      expect(cluster.listLosers()).toEqual([]);
    });
  });

  describe('while a relay is paused, all other peers', () => {
    test('receive the heartbeat of a host', () => {
      const cluster = new PublishingCluster(seed, 20);
      const { world, publisher } = cluster;
      const receivers = new Set<SimPeer>();
      world.observer.handled = (peer, _input, { deliveries = [] }) => {
        if (deliveries.some((delivery) => 'host' in delivery)) receivers.add(peer);
      };
      cluster.listRelays()[0]?.stop(5_000);
      publisher.take({ kind: 'hostAlive', host: 'host' });
      world.run(world.now + 500);
      expect(receivers.size).toBe(18);
    });

    test('acknowledge a write', () => {
      const cluster = new PublishingCluster(seed, 20);
      const { world, publisher } = cluster;
      const outcomes: unknown[] = [];
      world.observer.handled = (_peer, _input, { replies }) => {
        outcomes.push(...replies.map(({ outcome }) => outcome));
      };
      cluster.listRelays()[0]?.stop(5_000);
      publisher.set('key', 'value');
      const dots = publisher.bucket.vector.clone();
      publisher.take({ kind: 'confirm', request: 1, bucket: BUCKET, dots, wanted: 19, withinMs: 3_000 });
      world.run(world.now + 3_500);
      expect(outcomes).toMatchObject([{ isReached: true }]);
    });
  });
});
