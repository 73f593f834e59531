import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../../simulator/sim-peer.ts';
import type { BucketName } from '../../../../src/model/base/ids.ts';
import type { ConfigBucket } from '../../../../src/model/placement/config-buckets.ts';
import { toStoredName } from '../../../../src/model/placement/stored-names.ts';
import { CatalogCluster, read } from './cluster.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const ORDERS = 'orders' as BucketName;
const CREATE = { do: 'create', name: 'orders', policy: 'lww' } as const;

/** A tuple with one peer for each shop, so that a test can destructure it. */
type PeerPerShop<Shops extends readonly string[]> = { [Index in keyof Shops]: SimPeer };

function addShops<const Shops extends readonly string[]>(cluster: CatalogCluster, ...shops: Shops) {
  const peers = shops.map((shop) => cluster.add({ settings: { labels: { shop } } }));
  return peers as PeerPerShop<Shops>;
}

const addConfigured = (cluster: CatalogCluster, shop: string, orders: ConfigBucket): SimPeer =>
  cluster.add({ settings: { labels: { shop }, buckets: { 'rumeur-catalog': { policy: 'fww' }, orders } } });

test('a bucket moves to the peers that match, and back, with the same writer id', () => {
  const cluster = new CatalogCluster();
  const [lyon, paris, nice] = addShops(cluster, 'lyon', 'paris', 'nice');
  cluster.run(2_000);
  const { name, id } = cluster.change(nice, { ...CREATE, on: ['shop=lyon'] });
  const stored = toStoredName({ name, id });
  cluster.run(1_000);
  expect(cluster.listStates(stored)).toEqual(['serving', 'none', 'none']);
  lyon.write(stored, { key: 'a', value: '1' });
  const { writerId } = lyon.replica.core;

  cluster.change(nice, { do: 'update', name, id, on: ['shop=paris'] });
  cluster.world.run(20_000, () => cluster.listStates(stored)[0] === 'leaving');
  lyon.write(stored, { key: 'refused', value: '1' });
  cluster.run(10_000);
  expect(cluster.listStates(stored)).toEqual(['none', 'serving', 'none']);
  expect(read(lyon, stored, 'a')).toBeUndefined();
  expect(read(paris, stored, 'a')).toBe('1');
  expect(read(paris, stored, 'refused')).toBeUndefined();
  expect(lyon.replica.core.writerId).toBe(writerId);

  cluster.change(nice, { do: 'update', name, id, on: ['shop=lyon'] });
  cluster.run(20_000);
  expect(cluster.listStates(stored)).toEqual(['serving', 'none', 'none']);
  expect(read(lyon, stored, 'a')).toBe('1');
  lyon.write(stored, { key: 'b', value: '1' });
  expect(lyon.view.get(stored, 'b')).toMatchObject([{ writerId, seq: 2 }]);
});

test('a copy stays while its selector matches no peer', () => {
  const cluster = new CatalogCluster();
  const [lyon] = addShops(cluster, 'lyon', 'paris');
  const stored = toStoredName(cluster.change(lyon, { ...CREATE, on: ['shop=rome'] }));
  cluster.run(30_000);
  expect(cluster.listStates(stored)).toEqual(['serving', 'none']);
});

test('two peers that each see only the other as assigned keep their copies', () => {
  const cluster = new CatalogCluster();
  const [lyon, paris] = addShops(cluster, 'lyon', 'paris');
  const { name, id } = cluster.change(lyon, CREATE);
  const stored = toStoredName({ name, id });
  cluster.run(20_000);
  cluster.world.network.partition(lyon, paris);
  cluster.change(lyon, { do: 'update', name, id, on: ['shop=paris'] });
  cluster.change(paris, { do: 'update', name, id, on: ['shop=lyon'] });
  cluster.run(30_000);
  expect(cluster.listStates(stored)).toEqual(['leaving', 'leaving']);
  cluster.world.heal();
  cluster.run(30_000);
  expect(cluster.listStates(stored).sort()).toEqual(['none', 'serving']);
});

test('adding `on` to a config keeps the data, and a config that differs gets a warning', () => {
  const cluster = new CatalogCluster();
  const old = addConfigured(cluster, 'paris', { policy: 'lww' });
  old.write(ORDERS, { key: 'a', value: '1' });
  cluster.run(1_000);
  const lyon = addConfigured(cluster, 'lyon', { policy: 'lww', on: ['shop=lyon'] });
  cluster.world.run(20_000, () => cluster.listStates(ORDERS)[1] === 'serving');
  expect(read(lyon, ORDERS, 'a')).toBe('1');
  const nice = addConfigured(cluster, 'nice', { policy: 'lww', on: ['shop=nice'] });
  cluster.run(20_000);
  old.crash();
  old.start();
  expect(cluster.listStates(ORDERS)).toEqual(['none', 'serving', 'none']);
  expect(nice.logEvents.map(({ event }) => event)).toContain('bucket-config-ignored');
});

test('an update places a plain config bucket', () => {
  const cluster = new CatalogCluster();
  const [lyon, paris] = addShops(cluster, 'lyon', 'paris');
  paris.set('a', 'b');
  cluster.change(paris, { do: 'update', name: 'default', id: 'config', on: ['shop=lyon'] });
  cluster.run(20_000);
  expect(cluster.listStates(lyon.bucket.name)).toEqual(['serving', 'none']);
  expect(lyon.bucket.permanentKeys).toBe(1);
});

test('the only copy serves again after its store was corrupt', () => {
  const cluster = new CatalogCluster();
  const peer = cluster.add();
  const stored = toStoredName(cluster.change(peer, CREATE));
  const keys = Array.from({ length: 40 }, (_, i) => `key${i}`);
  for (const key of keys) {
    peer.write(stored, { key, value: JSON.stringify('x'.repeat(200)) });
    cluster.run(100);
  }
  const relativePosition = 0.7;
  const corruptBytes = 4;
  expect(peer.corrupt(relativePosition, corruptBytes)).toBe(true);
  const states = new Set<string | undefined>();
  cluster.world.observer.started = () => void states.add(cluster.listStates(stored)[0]);
  peer.checkDisk();
  cluster.run(30_000);
  expect(states).toContain('joining');
  expect(cluster.listStates(stored)).toEqual(['serving']);
  expect(peer.getBucket(stored).permanentKeys).toBeGreaterThan(30);
});
