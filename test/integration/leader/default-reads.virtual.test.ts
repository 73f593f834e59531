/** A read of a leader bucket is linearizable without an option. */
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Bucket, Database, Peer } from '../../../src/index.ts';
import { ConsensusBucket } from '../../../src/services/consensus/consensus-bucket.ts';
import { type DelayedMesh, getUrl, openDelayedMesh } from '../../tools/delayed-mesh.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { cli } from '../../tools/test-peer.ts';
import { http, waitForLeader } from '../../tools/voters.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { call, connect as connectSocket } from '../../tools/socket-client.ts';

useVirtualTime();

const STALE = { consistency: 'stale' } as const;
const fixture = new PeerFixture();
let mesh: DelayedMesh;
let leader: Peer;
/** It holds `default` without a vote, and is 50 ms from the voters. It forwards the calls of `placed`. */
let reader: Peer;
let client: Database;

beforeAll(async () => {
  const buckets = { default: { policy: 'leader', voters: 3 } } as const;
  const voter = { buckets, labels: { role: 'voter' } };
  mesh = await openDelayedMesh(fixture, [voter, voter, voter, { buckets }]);
  leader = await waitForLeader(mesh.peers);
  reader = mesh.peers[3] as Peer;
  await leader.createBucket('placed', { policy: 'leader', on: ['role=voter'] });
  await waitForHolders(reader, 'placed', ['peer1', 'peer2', 'peer3']);
  for (const link of mesh.listLinks(reader)) link.delayMs = 50;
  client = fixture.track(await connect(getUrl(reader), { timeoutMs: 2_000 }));
}, 60_000);

afterEach(() => void jest.restoreAllMocks());
afterAll(() => fixture.close(), 60_000);

const READS: Record<string, (bucket: Bucket, key: string) => Promise<unknown>> = {
  get: async (bucket, key) => (await bucket.get(key)) !== undefined,
  entry: async (bucket, key) => (await bucket.entry(key)) !== undefined,
  has: (bucket, key) => bucket.has(key),
  getMany: async (bucket, key) => (await bucket.getMany([key]))[0] !== undefined,
  keys: async (bucket, prefix) => (await bucket.keys({ prefix }).toArray()).length === 1,
  entries: async (bucket, prefix) => (await bucket.entries({ prefix }).toArray()).length === 1,
  smembers: async (bucket, key) => (await bucket.smembers(key).toArray()).length === 1,
};

describe.each(Object.entries(READS))('%s sees the last write', (name, read) => {
  test.each(['embedded', 'client'])('%s', async (way) => {
    const key = `${way} ${name}.`;
    await leader.sadd(key, 'member');
    expect(await read((way === 'client' ? client : reader).bucket('default'), key)).toBe(true);
  });
});

test('HTTP sees the last write', async () => {
  await leader.set('http', 1);
  const [, body] = await http('GET', `${getUrl(reader)}/key/http`);
  expect(body['value']).toBe(1);
});

test('a stale read and a snapshot use the own copy', async () => {
  await leader.set('stale', 1);
  using snapshot = await reader.snapshot();
  expect(await snapshot.get('stale')).toBeUndefined();
  expect(await reader.get('stale', STALE)).toBeUndefined();
});

test('a holder asks the leader for a forwarded read', async () => {
  const barrier = jest.spyOn(ConsensusBucket.prototype, 'readBarrier');
  await reader.get('placed', { bucket: 'placed', ...STALE });
  expect(barrier).toHaveBeenCalledTimes(0);
  await reader.get('placed', { bucket: 'placed' });
  expect(barrier).toHaveBeenCalledTimes(1);
});

test('concurrent reads share a request, and a later read gets its own', async () => {
  const propose = jest.spyOn(ConsensusBucket.prototype, 'propose');
  await Promise.all(Array.from({ length: 64 }, (_, i) => reader.get(`shared${i}`)));
  expect(propose).toHaveBeenCalledTimes(1);

  const earlier = reader.get('later');
  await eventually('its request has started', () => propose.mock.calls.length === 2);
  await leader.set('later', 1);
  expect(await reader.get('later')).toBe(1);
  await earlier;
});

test('a read does not see a later write of its connection', async () => {
  const socket = fixture.track(await connectSocket(getUrl(leader)));
  await call(socket, 'set', 'order', 1);
  const [read] = await Promise.all([call(socket, 'get', 'order'), call(socket, 'set', 'order', 2)]);
  expect(read.value).toBe(1);
});

describe('without a majority', () => {
  beforeAll(async () => {
    await leader.set('kept', 1);
    await reader.get('kept');
    for (const link of mesh.listLinks(reader)) link.partition();
  });

  test('the error names stale reads', async () => {
    const expected = { code: 'NOT_LEADER', hint: expect.stringContaining("consistency: 'stale'") };
    const [{ stderr }] = await Promise.all([
      cli(['--url', getUrl(reader), 'get', 'kept']),
      expect(reader.get('kept')).rejects.toMatchObject(expected),
      expect(client.keys().toArray()).rejects.toMatchObject(expected),
    ]);
    expect(stderr).toContain('--consistency stale');
  }, 60_000);

  test('a stale read and `explain` succeed', async () => {
    expect(await client.bucket('default', STALE).get('kept')).toBe(1);
    expect((await client.explain('kept')).writes).toHaveLength(1);
  });

  test('an export succeeds with a warning', async () => {
    const args = ['export', '-', '--bucket', 'default', '--prefix', 'kept'];
    const { stdout, stderr } = await cli(['--url', getUrl(reader), '--timeout', '1000', ...args]);
    expect(stdout).toContain('"key":"kept"');
    expect(stderr).toContain('may lack its latest writes');
  }, 60_000);
});
