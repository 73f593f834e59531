import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import * as z from 'zod';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { REPORT_DELAY_MS } from '../../../src/services/kv/reads/partial-batches.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { callForValue, connect as connectSocket } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const VALUE_BYTES = 2048;
const buckets = {
  lww: { policy: 'lww' },
  record: { policy: 'record' },
  sharded: { policy: 'lww', shards: 2, replicas: 2 },
  leader: { policy: 'leader', voters: 3 },
  second: { policy: 'leader', voters: 3 },
  fww: { policy: 'fww' },
  counter: { policy: 'counter' },
  set: { policy: 'set' },
  siblings: { policy: 'siblings' },
} as const;

const fixture = new PeerFixture({ buckets, limits: { valueBytes: VALUE_BYTES } });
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
  for (const bucket of ['sharded', 'leader', 'second']) {
    await eventuallyPasses('the bucket serves', () =>
      Promise.all(dbs.map((db) => db.clear({ bucket, all: true }))),
    );
  }
});
afterAll(() => fixture.close());

const expectCode = (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });

function send(method: string, path: string, body?: string, type = 'application/json'): Promise<Response> {
  return fetch(peer.url + path, { method, headers: { 'content-type': type }, ...(body && { body }) });
}

describe.each(['record', 'lww', 'sharded', 'leader'])('in the bucket %s, a patch', (bucket) => {
  const options = { bucket };

  test('keeps the other fields, the TTL and the tags, and stores null', async () => {
    await peer.set(
      'order',
      { state: 'new', note: 'x', to: { a: 1 }, id: 7 },
      { bucket, ttlMs: 1e6, tags: ['zoe'] },
    );
    const { expiresAt } = (await peer.entry('order', options)) ?? {};
    const { version } = await client.patch(
      'order',
      { state: null, to: { b: 2 } },
      { bucket, remove: ['note', 'no'] },
    );
    const entry = await peer.entry('order', options);
    expect(entry).toMatchObject({ expiresAt, tags: ['zoe'], version });
    expect(entry?.value).toEqual({ state: null, to: { b: 2 }, id: 7 });
  });

  test('loses no concurrent patch of another field', async () => {
    await peer.set('shared', {}, options);
    const names = Array.from({ length: 24 }, (_, i) => `field${i}`);
    await Promise.all(
      names.map((name, i) => (dbs[i % dbs.length] as Database).patch('shared', { [name]: i }, options)),
    );
    for (const db of dbs) {
      expect(await db.get('shared', options)).toEqual(Object.fromEntries(names.map((name, i) => [name, i])));
    }
  });

  test('creates no key that is absent, deleted or expired', async () => {
    await peer.set('deleted', {}, options);
    await peer.delete('deleted', options);
    await peer.batch([{ key: 'expired', value: {}, expiresAt: 1 }], options);
    for (const key of ['absent', 'deleted', 'expired']) {
      for (const db of dbs) await expectCode(db.patch(key, { a: 1 }, options), 'NOT_FOUND');
      expect(await peer.has(key, options)).toBe(false);
    }
  });

  test('changes nothing after bad input', async () => {
    const { version } = await peer.set('kept', { text: 'x'.repeat(VALUE_BYTES - 50) }, options);
    const cases: [unknown, object, string][] = [
      [{ more: 'x'.repeat(100) }, {}, 'TOO_LARGE'],
      [JSON.parse('{"__proto__":{"a":1}}'), {}, 'VALUE_INVALID'],
      [[1], {}, 'VALUE_INVALID'],
      [null, {}, 'VALUE_INVALID'],
      [new Date(), {}, 'VALUE_INVALID'],
      [{ a: NaN }, {}, 'VALUE_INVALID'],
      [{ a: undefined }, {}, 'ARGUMENT_INVALID'],
      [{ a: null }, { remove: ['a'] }, 'ARGUMENT_INVALID'],
      [{}, { remove: 'text' }, 'ARGUMENT_INVALID'],
      [{}, { ttlMs: 5 }, 'ARGUMENT_INVALID'],
      [{ a: 1 }, { ifVersion: null }, 'PRECONDITION_FAILED'],
    ];
    for (const [fields, more, code] of cases) {
      for (const db of dbs) await expectCode(db.patch('kept', fields as object, { bucket, ...more }), code);
    }
    expect(await peer.entry('kept', options)).toMatchObject({ version });
  });

  test('is not repeated by a retry at another peer', async () => {
    await peer.set('retried', { a: 0 }, options);
    const once = { bucket, idempotencyKey: 'once' };
    const first = await peer.patch('retried', { a: 1 }, once);
    await peer.patch('retried', { a: 2 }, options);
    for (const db of dbs) expect(await db.patch('retried', { a: 1 }, once)).toEqual(first);
    await expectCode(peer.patch('retried', { a: 1 }, { ...once, remove: ['b'] }), 'ARGUMENT_INVALID');
    expect(await peer.get('retried', options)).toEqual({ a: 2 });
  });

  test('keeps long integers in every interface', async () => {
    const path = `/key/long?bucket=${bucket}`;
    await send('PUT', path, '{"id":9007199254740993,"x,y":1,"z":1}');
    await send('PATCH', path, '{"http":9007199254740995}');
    await send('PATCH', `${path}&remove=x,y&remove=z`);
    const socket = fixture.track(await connectSocket(peer.url));
    await callForValue(socket, 'patch', 'long', '{"raw":9007199254740997}', { bucket, raw: true });
    await callForValue(socket, 'patch', 'long', { plain: null }, { bucket, remove: ['id2'] });
    const { id } = (await client.get<{ id: unknown }>('long', options)) ?? {};
    await client.patch('long', { copy: id }, options);
    expect(await callForValue(socket, 'get', 'long', { bucket, raw: true })).toBe(
      '{"id":9007199254740993,"http":9007199254740995,"raw":9007199254740997,"plain":null,"copy":9007199254740993}',
    );
  });

  describe('with a schema', () => {
    const schema = z
      .object({ low: z.number(), high: z.number(), name: z.string().trim().optional() })
      .refine(({ low, high }) => low <= high);
    const open = (db: Database) => db.bucket(bucket, { schema });

    test('stores its output, and keeps the fields that it does not know', async () => {
      await peer.set('range', { low: 0, high: 9, extra: true }, options);
      await open(client).patch('range', { name: ' Ada ' });
      await expectCode(open(client).patch('range', { low: 10 }), 'VALUE_INVALID');
      await expectCode(open(client).patch('range', {}, { remove: ['low' as 'name'] }), 'VALUE_INVALID');
      await expectCode(open(client).patch('no range', { low: 1 }), 'NOT_FOUND');
      expect(await peer.get('range', options)).toEqual({ low: 0, high: 9, extra: true, name: 'Ada' });
    });

    test('refuses one of two patches that are valid only alone', async () => {
      await peer.set('race', { low: 0, high: 9 }, options);
      const outcomes = await Promise.allSettled([
        open(dbs[1] as Database).patch('race', { low: 8 }, { idempotencyKey: 'low' }),
        open(dbs[2] as Database).patch('race', { high: 1 }, { idempotencyKey: 'high' }),
      ]);
      const codes = outcomes.map((outcome) => (outcome.status === 'rejected' ? outcome.reason.code : 'ok'));
      expect(codes.sort()).toEqual(['VALUE_INVALID', 'ok']);
    });

    test('keeps the call order, and its idempotency key', async () => {
      const ranges = open(client);
      const once = { idempotencyKey: 'schema' };
      const [, first, , value] = await Promise.all([
        ranges.set('ordered', { low: 0, high: 1 }),
        ranges.patch('ordered', { high: 5 }, once),
        ranges.patch('ordered', { low: 3, high: 6 }),
        ranges.get('ordered'),
      ]);
      expect(value).toEqual({ low: 3, high: 6 });
      expect(await ranges.patch('ordered', { high: 5 }, once)).toEqual(first);
      expect(await ranges.get('ordered')).toEqual(value);
    });
  });
});

describe.each(['lww', 'leader'])('in the bucket %s, which stores any value, a patch', (bucket) => {
  test.each([[[1]], ['text'], [null], [4], [new Uint8Array(2)]])(
    'refuses the stored value %p',
    async (value) => {
      await peer.set('other', value, { bucket });
      await expectCode(client.patch('other', { a: 1 }, { bucket }), 'VALUE_INVALID');
    },
  );
});

test.each(['fww', 'counter', 'set', 'siblings'])('the policy %s refuses a patch by name', async (bucket) => {
  const message = expect.stringContaining(`policy "${bucket}"`);
  await expect(client.patch('key', { a: 1 }, { bucket })).rejects.toMatchObject({
    code: 'UNSUPPORTED_BY_POLICY',
    message,
  });
});

test('the renewal of a value that a batch has patched delays no read', async () => {
  const lww = peer.bucket('lww');
  await lww.set('renewed', { a: 1 });
  const options = { bucket: 'lww' };
  await peer.atomic().patch('renewed', { b: 2 }, options).set('other', 3, options).commit();
  await lww.touch('renewed', { ttlMs: 60_000 });
  const calledAt = Date.now();
  expect(await lww.getMany(['renewed', 'other'])).toEqual([{ a: 1, b: 2 }, 3]);
  expect(Date.now() - calledAt).toBeLessThan(REPORT_DELAY_MS / 2);
});

test('an ephemeral key refuses a patch', async () => {
  await client.set('here', { a: 1 }, { ephemeral: true });
  await expectCode(client.patch('here', { a: 2 }), 'INVALID_STATE');
});

test('HTTP refuses a merge patch, in which null would remove a field', async () => {
  await peer.set('merged', { a: 1 });
  const response = await send('PATCH', '/key/merged', '{"a":null}', 'application/merge-patch+json');
  expect(response.status).toBe(415);
  expect(await peer.get('merged')).toEqual({ a: 1 });
});

describe('in a transaction', () => {
  const leader = { bucket: 'leader' };
  const second = { bucket: 'second' };

  test('a patch commits with the other writes, or none does', async () => {
    await peer.set('invoice', { state: 'new', note: 1 }, { ...leader, tags: ['t'] });
    const pay = (key: string) =>
      client
        .atomic()
        .incr('paid', 1, second)
        .patch(key, { state: 'paid' }, { ...leader, remove: ['note'] })
        .commit();
    await expect(pay('no invoice')).rejects.toMatchObject({
      code: 'NOT_FOUND',
      details: { key: 'no invoice' },
    });
    await pay('invoice');
    await send('POST', '/txn?bucket=leader', '[{"key":"invoice","patch":{"id":9007199254740993}}]');
    const entry = await peer.entry('invoice', leader);
    expect(JSON.stringify(entry?.value)).toBe('{"state":"paid","id":9007199254740993}');
    expect(entry?.tags).toEqual(['t']);
    expect(await peer.get('paid', second)).toBe(1);
  });

  test('a callback reads its own patches', async () => {
    await peer.set('stored', { a: 1, b: 1 }, { ...leader, tags: ['t'] });
    const read = await client.transaction(async (tx) => {
      tx.patch('stored', { c: 1 }, { ...leader, remove: ['a', 'b'] });
      tx.patch('stored', { a: 2 }, leader);
      tx.set('created', { a: 1 }, leader);
      tx.patch('created', { b: 2 }, leader);
      return tx.getMany(['stored', 'created'], leader);
    });
    expect(read).toEqual([
      { a: 2, c: 1 },
      { a: 1, b: 2 },
    ]);
    expect(await peer.getMany(['stored', 'created'], leader)).toEqual(read);
    expect(await peer.entry('stored', leader)).toMatchObject({ tags: ['t'] });
  });
});

test('a peer of 0.1.0 makes the cluster refuse patches and bounds by name, except a min that clamps', async () => {
  await using own = new PeerFixture({ cluster: TEST_CLUSTER });
  const db = await own.openWith({
    buckets: { counter: buckets.counter, one: { policy: 'leader', voters: 1 } },
  });
  await db.set('key', {});
  const outdated = await RawPeer.join(db.url, { protocol: [18, 18] });
  own.track({ close: () => outdated.destroy() });
  const counter = db.bucket('counter', { consistency: 'stale', acks: 1 });
  await eventuallyPasses('the link is up', () =>
    expectCode(db.patch('key', {}, { acks: 1 }), 'INVALID_STATE'),
  );
  await expectCode(counter.incr('n', -1, { min: 0 }), 'INVALID_STATE');
  await expectCode(counter.incr('n', 1, { max: 0, clamp: true }), 'INVALID_STATE');
  await expectCode(
    db.atomic().incr('n', -1, { bucket: 'one', min: 0, clamp: true }).commit(),
    'INVALID_STATE',
  );
  await expectCode(db.atomic().patch('n', {}, { bucket: 'one' }).commit(), 'INVALID_STATE');
  expect(await counter.incr('n', -1, { min: 0, clamp: true })).toMatchObject({ value: 0 });
});
