/** The next holder of a lock sees what the last one wrote to gossip buckets, also at a far peer. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { type DelayedMesh, getUrl, openDelayedMesh } from '../../tools/delayed-mesh.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { call, connect as connectSocket } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';

useVirtualTime();

const fixture = new PeerFixture();
let mesh: DelayedMesh;
/** The only voter. A lock passes through it much faster than a write passes from `writer` to `reader`. */
let voter: Peer;
let writer: Peer;
let reader: Peer;
/** It holds neither `placed` nor `sharded`. */
let outsider: Peer;
/** It sends its locks to `voter`, and its writes to `writer`. */
let client: Database;

beforeAll(async () => {
  const locks = { policy: 'leader', voters: 1 } as const;
  const configure = (zone: string, role: string) => {
    // With a copy, the voter would relay the writes to the reader.
    const buckets = role === 'voter' ? { locks } : { locks, plain: {} };
    return { buckets, labels: { zone, role } };
  };
  const configs = [configure('a', 'voter'), configure('b', 'holder'), configure('c', 'holder')];
  mesh = await openDelayedMesh(fixture, [...configs, configure('b', 'outsider')]);
  [voter, writer, reader, outsider] = mesh.peers as [Peer, Peer, Peer, Peer];
  await voter.createBucket('placed', { policy: 'lww', on: ['role=holder'] });
  await voter.createBucket('sharded', { policy: 'lww', on: ['role=holder'], shards: 2 });
  for (const peer of mesh.peers) {
    for (const bucket of ['placed', 'sharded']) await waitForHolders(peer, bucket, ['peer2', 'peer3']);
  }
  const ofVoter = mesh.listLinks(voter);
  for (const link of mesh.listLinks(reader)) link.delayMs = ofVoter.includes(link) ? 0 : 200;
  const endpoints = [getUrl(voter), getUrl(writer)];
  client = fixture.track(await connect({ endpoints, zone: 'b', discover: false }));
}, 60_000);

afterAll(() => fixture.close(), 60_000);

let nextKey = 0;

/** Writes a new key under a lock for which `reader` is waiting, and returns what `reader` then reads. */
async function handOver(db: Database, bucket: string, write: (key: string) => Promise<unknown>) {
  const key = `key${nextKey++}`;
  const lock = await db.locks.acquire(key);
  const read = reader.locks.request(key, () => reader.get(key, { bucket }));
  await eventually('the reader waits', async () => (await voter.locks.query()).pending.length === 1);
  await write(key);
  await lock.release();
  return read;
}

describe.each(['plain', 'placed', 'sharded'])('in the bucket %s', (bucket) => {
  test('of an embedded peer', async () => {
    expect(await handOver(writer, bucket, (key) => writer.set(key, 1, { bucket }))).toBe(1);
  });

  test('of a peer that may forward the write', async () => {
    expect(await handOver(outsider, bucket, (key) => outsider.set(key, 1, { bucket }))).toBe(1);
  });

  test('of a write with a condition, whichever peer decides it', async () => {
    for (const peer of [writer, outsider]) {
      expect(await handOver(peer, bucket, (key) => peer.set(key, 1, { bucket, ifVersion: null }))).toBe(1);
    }
  });

  test('of a write that waits for no other peer', async () => {
    expect(await handOver(writer, bucket, (key) => writer.set(key, 1, { bucket, acks: 1 }))).toBe(1);
  });
});

describe.each(['placed', 'sharded'])('a client writes to %s at another peer than it locks', (bucket) => {
  test('plain client', async () => {
    expect(await handOver(client, bucket, (key) => client.set(key, 1, { bucket }))).toBe(1);
  });

  test('explicit session', async () => {
    const session = client.session();
    expect(await handOver(session, bucket, (key) => session.set(key, 1, { bucket }))).toBe(1);
  });
});

test('a request does not overtake the release of its holder', async () => {
  const socket = fixture.track(await connectSocket(getUrl(writer)));
  const holder = { id: 'again' };
  await call(socket, 'lock', 'again', holder);
  await call(socket, 'set', 'again', 1, { bucket: 'plain' });
  await Promise.all([call(socket, 'unlock', 'again', holder), call(socket, 'lock', 'again', holder)]);
  expect(await call(socket, 'unlock', 'again', holder)).toMatchObject({ value: { released: true } });
});

test('a holder that does not respond delays a release, and does not fail it', async () => {
  const lock = await writer.locks.acquire('frozen');
  for (const link of mesh.listLinks(reader)) link.hold('both');
  await writer.set('frozen', 1, { bucket: 'plain' });
  await lock.release();
  await voter.locks.request('frozen', { timeoutMs: 3_000 }, () => undefined);
  for (const link of mesh.listLinks(reader)) link.heal();
});
