import { expect, test } from '@jest/globals';
import { CATALOG_BUCKET } from '../../../../src/model/base/ids.ts';
import { toCatalogEntry } from '../../../../src/model/placement/statements.ts';
import { toStoredName } from '../../../../src/model/placement/stored-names.ts';
import { CatalogCluster, read } from './cluster.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const CREATE = { do: 'create', name: 'orders', policy: 'lww' } as const;

test('a new copy serves only after it has the data, and is readable at once after a restart', () => {
  const cluster = new CatalogCluster();
  const first = cluster.add();
  const stored = toStoredName(cluster.change(first, CREATE));
  for (let i = 0; i < 50; i++) first.write(stored, { key: `key${i}`, value: '1' });
  const second = cluster.add();
  cluster.world.run(10_000, () => second.replica.core.placement.getCopyState(stored) === 'serving');
  expect(second.getBucket(stored).permanentKeys).toBe(50);
  cluster.run(1_000);
  const copies = first.replica.core.placement.listCopies(stored);
  expect(copies.map(({ state }) => state)).toEqual(['serving', 'serving']);

  first.crash();
  second.crash();
  second.start();
  expect(second.replica.core.placement.catalog.find('orders')).toHaveLength(1);
  expect(cluster.listStates(stored)).toEqual(['serving']);
});

test('two definitions of one name keep their own data, and the conflict is logged', () => {
  const cluster = new CatalogCluster();
  const peers = [cluster.add(), cluster.add()] as const;
  cluster.run(2_000);
  cluster.world.network.partition(...peers);
  const names = peers.map((peer) => {
    const stored = toStoredName(cluster.change(peer, CREATE));
    peer.write(stored, { key: 'key', value: `${peer.index}` });
    return stored;
  });
  cluster.world.heal();
  cluster.run(40_000);
  for (const peer of peers) {
    expect(names.map((stored) => read(peer, stored, 'key'))).toEqual(['0', '1']);
    expect(peer.logEvents.filter(({ event }) => event === 'bucket-conflict')).toHaveLength(1);
  }
});

test('a returning peer wipes a deleted bucket, and a new bucket of the same name is empty', () => {
  const cluster = new CatalogCluster();
  const first = cluster.add();
  const second = cluster.add();
  const old = cluster.change(first, CREATE);
  first.write(toStoredName(old), { key: 'key', value: '1' });
  cluster.run(10_000);
  second.crash();
  cluster.change(first, { do: 'delete', name: old.name, id: old.id });
  const stored = toStoredName(cluster.change(first, CREATE));
  second.start();
  expect(read(second, toStoredName(old), 'key')).toBe('1');
  cluster.run(10_000);
  expect(cluster.listStates(toStoredName(old))).toEqual(['none', 'none']);
  expect(cluster.listStates(stored)).toEqual(['serving', 'serving']);
  expect(read(second, toStoredName(old), 'key')).toBeUndefined();
  expect(read(second, stored, 'key')).toBeUndefined();
});

test('a statement that changes the policy or the shard count is ignored', () => {
  const cluster = new CatalogCluster();
  const peer = cluster.add();
  const definition = cluster.change(peer, CREATE);
  peer.write(CATALOG_BUCKET, toCatalogEntry({ ...definition, revision: 2, policy: 'set' }));
  peer.write(CATALOG_BUCKET, toCatalogEntry({ ...definition, revision: 3, shards: 2 }));
  peer.write(CATALOG_BUCKET, { key: 'garbage', value: '{}' });
  cluster.run(100);
  expect(peer.replica.core.placement.catalog.list()).toEqual([definition]);
});

test('a bucket whose only complete copy is lost serves again only after an eviction and a recovery', () => {
  const cluster = new CatalogCluster();
  const first = cluster.add();
  const second = cluster.add();
  cluster.run(2_000);
  const { name, id } = cluster.change(first, CREATE);
  const stored = toStoredName({ name, id });
  const serve = first.take.bind(first);
  // The initial holder still sends, but answers nothing.
  first.take = (input) => {
    if (input.kind !== 'received') serve(input);
  };
  cluster.run(2_000);
  first.crash();
  cluster.run(30_000);
  expect(cluster.listStates(stored)).toEqual(['joining']);
  const recover = { do: 'update', name, id, recover: true } as const;
  expect(() => cluster.change(second, recover)).toThrow('still announce a complete copy');
  second.take({ kind: 'evict', request: 1, target: first.replica.peerId });
  cluster.change(second, recover);
  expect(cluster.listStates(stored)).toEqual(['serving']);
});

test.each([
  [{ ...CREATE, name: 'default' }, 'already exists'],
  [{ ...CREATE, name: 'rumeur-trust' }, 'invalid bucket definition'],
  [{ ...CREATE, policy: 'leader', shards: 2 }, 'cannot be sharded'],
  [{ ...CREATE, replicas: 2 }, 'only to a sharded bucket'],
  [{ do: 'delete', name: 'default', id: 'config' }, 'declared in the config'],
  [{ do: 'update', name: 'orders', id: 'abc000' }, 'unknown bucket'],
] as const)('rejects %j', (change, message) => {
  const cluster = new CatalogCluster();
  expect(() => cluster.change(cluster.add(), change)).toThrow(message);
});
