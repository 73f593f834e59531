/** A decommissioned peer receives nothing more, so its streams must not stay open. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { collect } from '../failover/helpers.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { RemovalCluster } from './removal-cluster.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);
const READ_ONLY = { code: 'READ_ONLY' };
const cluster = new RemovalCluster();
let remaining: Peer;
let retired: Peer;
let client: Database;
let clusterClient: Database;
let streams: Record<'embedded' | 'remote' | 'cluster', ReturnType<typeof collect>[]>;

const statuses: string[] = [];

function openStreams(
  db: Database,
  onStatus: (status: string) => void = () => undefined,
): ReturnType<typeof collect>[] {
  const placed = db.bucket('placed');
  const opened = [
    db.watch({ onStatus }),
    db.changes({ onStatus }),
    db.subscribe('news', { onStatus }),
    placed.watch({ onStatus }),
    placed.changes({ onStatus }),
  ];
  return opened.map((stream) => collect<unknown>(stream));
}

const sendUntilReceived = (value: string, readers: ReturnType<typeof collect>[]): Promise<unknown> =>
  eventually(`every stream has received '${value}'`, async () => {
    await remaining.set('key', value);
    await remaining.bucket('placed').set('key', value);
    await remaining.publish('news', value);
    return readers.every(({ items }) => JSON.stringify(items).includes(value));
  });

beforeAll(async () => {
  [remaining, retired] = await cluster.openMesh('remaining', 'retired');
  await remaining.createBucket('placed', { on: ['name=remaining'] });
  await waitForHolders(retired, 'placed', ['remaining']);
  const { token } = await remaining.createToken('app', { grants: ['admin,read,write *:*'] });
  client = await eventually('the token is known', () => connect(retired.url, { token }));
  clusterClient = await connect({ endpoints: [retired.url, remaining.url], token, balance: 'round-robin' });
  streams = {
    embedded: openStreams(retired),
    remote: openStreams(client, (status) => statuses.push(status)),
    cluster: [...openStreams(clusterClient), ...openStreams(clusterClient)],
  };
  await sendUntilReceived('in service', Object.values(streams).flat());
  expect(await cluster.run(retired, 'decommission')).toMatchObject({ code: 0 });
});

afterAll(async () => {
  await client.close();
  await clusterClient.close();
  await cluster.close();
});

describe('at a decommissioned peer', () => {
  test('the embedded streams fail', async () => {
    await eventually('every stream has failed', () => streams.embedded.every(({ error }) => error));
    for (const { error } of streams.embedded) expect(error).toMatchObject(READ_ONLY);
  });

  test('a client without another endpoint reports its streams as disconnected, and cannot start one', async () => {
    const countDisconnected = (): number => statuses.filter((status) => status === 'disconnected').length;
    await eventually('every stream is disconnected', () => countDisconnected() >= streams.remote.length);
    await expect(client.watch().next()).rejects.toMatchObject(READ_ONLY);
  });

  test('the streams of a cluster client continue at another peer', async () => {
    await sendUntilReceived('has left', streams.cluster);
  });

  test('no stream starts, even after a restart', async () => {
    await retired.close();
    const restarted = await cluster.open('retired');
    await expect(restarted.watch().next()).rejects.toMatchObject(READ_ONLY);
    await expect(restarted.changes().next()).rejects.toMatchObject(READ_ONLY);
    await expect(restarted.subscribe('news').next()).rejects.toMatchObject(READ_ONLY);
  });
});
