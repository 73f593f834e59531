import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { isOnlyHolder, listHolders } from '../../../../src/client/cluster/holders.ts';
import { type ClusterDatabase, connect, type EndpointOptions } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { findShard } from '../../../../src/model/base/find-shard.ts';
import { countRequests, waitForStates } from '../../failover/helpers.ts';
import { eventually } from '../../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../../tools/wait-until-linked.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);
let cluster: PeerFixture;
let db: ClusterDatabase | undefined;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(async () => {
  await db?.close();
  await cluster.close();
});

const open = async (
  peers: readonly Peer[],
  options: Partial<EndpointOptions> = {},
): Promise<ClusterDatabase> => {
  const endpoints = peers.map(({ url }) => url);
  db = await connect({ endpoints, balance: 'round-robin', ...options });
  return db;
};

/** Waits until a round of calls goes to exactly the endpoints with these indexes. */
const waitForTargets = (
  client: ClusterDatabase,
  call: () => Promise<unknown>,
  expected: number[],
): Promise<unknown> =>
  eventually(`the calls go to the endpoints ${expected.join()}`, async () => {
    const before = await countRequests(client);
    for (let i = 0; i < 12; i++) await call();
    const after = await countRequests(client);
    const used: number[] = [];
    for (const [index, count] of after.entries()) {
      const countBefore = before[index] ?? 0;
      if (count > countBefore) used.push(index);
    }
    expect(used).toEqual(expected);
    return true;
  });

test('calls go to the holders, follow a handover, and use all endpoints for other buckets', async () => {
  const hq = await cluster.open('hq', { labels: { site: 'hq' } });
  const lyon = await cluster.open('lyon', { peers: [hq.url], labels: { site: 'lyon' } });
  const nice = await cluster.open('nice', { peers: [hq.url], labels: { site: 'nice' } });
  const client = await open([hq, lyon, nice]);
  await hq.createBucket('orders', { on: ['site=hq', 'site=lyon'] });
  await waitForHolders(hq, 'orders', 2);
  const write = (): Promise<unknown> => client.set('k', 1, { bucket: 'orders' });
  await waitForTargets(client, write, [0, 1]);
  await waitForTargets(client, () => client.set('k', 1), [0, 1, 2]);
  await hq.updateBucket('orders', { on: ['site=nice'] });
  await waitForTargets(client, write, [2]);
});

test('calls stay in the zone of the client, unless it has no holder or no peer', async () => {
  const us = await cluster.open('us', { labels: { zone: 'us' } });
  const eu = await cluster.open('eu', { peers: [us.url], labels: { zone: 'eu' } });
  const client = await open([us, eu], { zone: 'eu' });
  await us.createBucket('orders', { on: ['zone=us'] });
  await waitForHolders(eu, 'orders', 1);
  await waitForStates(client, 'healthy', 'healthy');
  expect((await client.endpoints()).map(({ zone }) => zone)).toEqual(['us', 'eu']);
  await waitForTargets(client, () => client.get('k'), [1]);
  await waitForTargets(client, () => client.get('k', { bucket: 'orders' }), [0]);
  await eu.close();
  await waitForTargets(client, () => client.get('k'), [0]);
  await expect(connect({ endpoints: [us.url], zone: '' })).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
  });
});

test('the calls of a key go to the holders of its shard', async () => {
  const a = await cluster.open('a');
  const peers = [a, await cluster.open('b', { peers: [a.url] }), await cluster.open('c', { peers: [a.url] })];
  await waitUntilLinked(...peers);
  await a.createBucket('events', { shards: 6, replicas: 1 });
  const { placement } = await eventually(
    'each peer holds its shards',
    async () => {
      const details = await a.showBucket('events');
      const holders = details.placement.flatMap((shard) => shard.holders);
      expect(holders.length).toBe(6);
      expect(new Set(holders.map(({ id }) => id)).size).toBe(3);
      return details;
    },
    { withinMs: 60_000 },
  );
  const client = await open(peers);
  const events = client.bucket('events');
  for (const tag of ['ada', 'bob', 'cy', 'di']) {
    const shard = placement[findShard(tag, 6)];
    const holderId = shard?.holders[0]?.id;
    const holder = peers.findIndex(({ id }) => id === holderId);
    await waitForTargets(client, () => events.batch([{ key: `{${tag}}/1`, value: 1 }]), [holder]);
    await waitForTargets(client, () => events.get(tag), [holder]);
  }
});

test('an inherited property is not a copy, and the only holder is recognized', () => {
  const lyon = { report: { copies: { orders: '1' } } };
  const hq = { report: { copies: { stock: '1' } } };
  expect(listHolders([lyon], { bucket: 'constructor', keys: [] })).toEqual([]);
  expect(isOnlyHolder(lyon, [hq])).toBe(true);
  expect(isOnlyHolder(lyon, [hq, { ...lyon }])).toBe(false);
});
