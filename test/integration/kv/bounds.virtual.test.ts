import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { LIBRARY_HANDSHAKE } from '../../../src/contract/client-handshake.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { callForError, callForValue, connect as connectSocket } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { http } from '../../tools/voters.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const buckets = {
  counter: { policy: 'counter' },
  sharded: { policy: 'counter', shards: 2, replicas: 2 },
  leader: { policy: 'leader', voters: 3 },
  second: { policy: 'leader', voters: 3 },
} as const;

const fixture = new PeerFixture({ buckets });
let peer: Peer;
let client: Database;
/** Three peers and a client. */
let dbs: Database[];

beforeAll(async () => {
  const peers: Peer[] = [];
  for (const name of ['a', 'b', 'c']) {
    peers.push(await fixture.open(name, { peers: peers.map(({ port }) => port) }));
  }
  await waitUntilLinked(...peers);
  peer = peers[0] as Peer;
  client = fixture.track(await connect({ endpoints: peers.map(({ url }) => url) }));
  dbs = [...peers, client];
  for (const bucket of Object.keys(buckets)) {
    await eventuallyPasses('the bucket serves', () =>
      Promise.all(dbs.map((db) => db.clear({ bucket, all: true }))),
    );
  }
});
afterAll(() => fixture.close());

const refusalAt = (value: number) => ({ code: 'OUT_OF_BOUNDS', details: { value } });

describe.each(['counter', 'sharded', 'leader'])('in the bucket %s', (bucket) => {
  test('of 20 payments of 300 from 1,000, three pass', async () => {
    await peer.incr('card', 1000, { bucket });
    const pay = (i: number) => (dbs[i % dbs.length] as Database).incr('card', -300, { bucket, min: 0 });
    const outcomes = await Promise.allSettled(Array.from({ length: 20 }, (_, i) => pay(i)));
    const errors = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []));
    expect(errors).toMatchObject(Array.from({ length: 17 }, () => refusalAt(100)));
    expect(await client.get('card', { bucket })).toBe(100);
  });

  test('an absent key counts as 0, and a refusal does not create it', async () => {
    await expect(client.incr('absent', -1, { bucket, min: 0 })).rejects.toMatchObject(refusalAt(0));
    await expect(client.incr('absent', 3, { bucket, max: 2 })).rejects.toMatchObject(refusalAt(0));
    expect(await client.has('absent', { bucket })).toBe(false);
    expect(await client.incr('absent', 2, { bucket, max: 2 })).toMatchObject({ value: 2 });
  });

  test('clamp stops at either bound', async () => {
    const options = { bucket, min: -1, max: 5, clamp: true };
    for (const db of dbs) {
      expect(await db.incr('clamped', 9, options)).toMatchObject({ value: 5 });
      expect(await db.incr('clamped', -9, options)).toMatchObject({ value: -1 });
    }
  });

  test('a retry gets the same refusal at every peer', async () => {
    const options = { bucket, min: 0, idempotencyKey: 'pay' };
    await expect(peer.incr('retried', -5, options)).rejects.toMatchObject(refusalAt(0));
    await peer.incr('retried', 10, { bucket });
    for (const db of dbs) await expect(db.incr('retried', -5, options)).rejects.toMatchObject(refusalAt(0));
  });

  test('a payment follows the deposit that the same client has started before it', async () => {
    const calls = [0, 1, 2, 3].flatMap(() => [
      client.incr('ordered', 5, { bucket }),
      client.incr('ordered', -5, { bucket, min: 0 }),
    ]);
    await Promise.all(calls);
    expect(await client.get('ordered', { bucket })).toBe(0);
  });

  test('HTTP and a plain Socket.IO client get the refusal', async () => {
    const socket = fixture.track(await connectSocket(peer.url));
    expect(await callForError(socket, 'decr', 'plain', 1, { bucket, min: 0 })).toMatchObject(refusalAt(0));
    const response = await http('POST', `${peer.url}/key/plain/incr?bucket=${bucket}&max=0`);
    expect(response).toMatchObject([409, refusalAt(0)]);
  });

  test('for a library client of 0.1.0, min still clamps', async () => {
    const socket = fixture.track(await connectSocket(peer.url, { auth: LIBRARY_HANDSHAKE }));
    expect(await callForValue(socket, 'incr', 'old', -1, { bucket, min: 0 })).toMatchObject({ value: 0 });
  });

  test('an empty range is invalid', async () => {
    const call = client.incr('empty', 1, { bucket, min: 2, max: 1 });
    await expect(call).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  });
});

test.each(['leader', 'second'])(
  'a refusal undoes a transfer to the bucket %s, also in a retry',
  async (to) => {
    const from = `from ${to}`;
    const transfer = (amount: number, idempotencyKey?: string) =>
      client
        .atomic()
        .incr('to', amount, { bucket: to })
        .incr(from, -amount, { bucket: 'leader', min: 0 })
        .commit({ idempotencyKey });
    await peer.incr(from, 300, { bucket: 'leader' });
    await expect(transfer(500, to)).rejects.toMatchObject(refusalAt(300));
    await transfer(100);
    await expect(transfer(500, to)).rejects.toMatchObject(refusalAt(300));
    expect(await peer.get('to', { bucket: to })).toBe(100);
  },
);

test('the hint for a fraction names a remedy', async () => {
  const hint = expect.stringContaining('smaller unit');
  await expect(client.incr('price', 4.5, { bucket: 'counter' })).rejects.toMatchObject({ hint });
});
