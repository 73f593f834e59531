import { afterAll, describe, expect, test } from '@jest/globals';
import * as z from 'zod';
import { connect } from '../../../src/client/connect.ts';
import { parseExactly } from '../../../src/contract/long-integer.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { type Ack, call, connect as connectSocket } from '../../tools/socket-client.ts';

const ID = '9007199254740993';
const ORDER = `{"id":${ID},"parts":[-18446744073709551615],"note":"${ID}","paid":false}`;
const PAID_ORDER = ORDER.replace('false', 'true');

const fixture = new PeerFixture();
const buckets = { default: { policy: 'leader', voters: 1 } } as const;
const peer = await fixture.openWith({ storage: 'memory', buckets });
const client = fixture.track(await connect(peer.url));
afterAll(() => fixture.close());

/** Writes as a program in another language does. */
async function writeText(key: string, body: string): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${peer.url}/key/${key}`, { method: 'PUT', headers, body });
  expect(response.ok).toBe(true);
}

const readText = async (key: string): Promise<string> => (await fetch(`${peer.url}/key/${key}?raw`)).text();
const pay = (order: unknown): object => ({ ...(order as object), paid: true });

describe.each([
  ['an embedded peer', peer],
  ['a client', client],
])('%s', (_, db) => {
  async function getCached(key: string): Promise<unknown> {
    for (let i = 0; i < 50; i++) await db.get(key);
    return db.get(key);
  }

  async function readChange(key: string): Promise<unknown> {
    for await (const item of db.changes({ prefix: key, since: 'start' })) {
      if ('value' in item) return item.value;
    }
    return undefined;
  }

  async function readView(key: string): Promise<unknown> {
    const view = db.view({ prefix: key });
    await view.ready;
    const value = view.get(key);
    view.close();
    return value;
  }

  test.each<[string, (key: string) => Promise<unknown>]>([
    ['get', (key) => db.get(key)],
    ['a repeated get', getCached],
    ['getMany', async (key) => (await db.getMany([key]))[0]],
    ['entries', async (key) => (await db.entries({ prefix: key }).toArray())[0]?.value],
    ['changes', readChange],
    ['a view', readView],
    ['a structured clone', async (key) => structuredClone(await db.get(key))],
  ])('writes back the digits that it has read with %s', async (_, read) => {
    await writeText('order', ORDER);
    await db.set('order', pay(await read('order')));
    expect(await readText('order')).toBe(PAID_ORDER);
  });

  test('keeps the digits in a transaction', async () => {
    await writeText('order', ORDER);
    await db.transaction(async (tx) => tx.set('order', pay(await tx.get('order'))));
    expect(await readText('order')).toBe(PAID_ORDER);
  });

  test('converts a long integer to its digits', async () => {
    await writeText('id', ID);
    const id = await getCached('id');
    expect(String(id)).toBe(ID);
    expect(BigInt(id as number)).toBe(BigInt(ID));
    expect(JSON.stringify({ id })).toBe(`{"id":${ID}}`);
  });

  test("keeps an application's own object with the field of a long integer", async () => {
    const objects = [{ '~digits': '42' }, { '~digits': String(2 ** 53) }, { '~digits': ID, unit: 'm' }];
    await db.set('objects', objects);
    expect(await db.get('objects')).toEqual(objects);
  });

  test('names the remedy if a schema expects a number', async () => {
    await writeText('order', ORDER);
    const orders = db.bucket('default', { schema: z.object({ parts: z.array(z.number()) }) });
    const refusal = { code: 'VALUE_INVALID', hint: expect.stringContaining('z.unknown()') };
    await expect(orders.get('order')).rejects.toMatchObject(refusal);
    const order: unknown = await db.get('order');
    await expect(orders.set('order', order as never)).rejects.toMatchObject(refusal);
    const otherRefusal = { code: 'VALUE_INVALID', hint: undefined };
    await expect(orders.set('order', { parts: [null] } as never)).rejects.toMatchObject(otherRefusal);
  });

  test('returns every number that JavaScript wrote as a number', async () => {
    const numbers = [2 ** 53, -(2 ** 63), 1e21, Number.MAX_VALUE, 0.1 + 0.2];
    await db.set('numbers', numbers);
    expect(await db.get('numbers')).toEqual(numbers);
  });
});

describe('a program in another language', () => {
  const order = parseExactly(ORDER);

  /** The client's `JSON.stringify` sends the digits of each long integer. */
  async function emit(event: string, ...args: unknown[]): Promise<Ack> {
    const socket = await connectSocket(peer.url);
    return call(socket, event, ...args).finally(() => socket.close());
  }

  const post = (path: string, body: unknown): Promise<Response> =>
    fetch(peer.url + path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });

  test.each<[string, (key: string) => Promise<unknown>]>([
    ['the event set', (key) => emit('set', key, order)],
    ['the event setMany', (key) => emit('setMany', [[key, order]])],
    ['the event batch', (key) => emit('batch', [{ key, value: order }])],
    ['the event txn', (key) => emit('txn', [{ key, value: order }])],
    ['POST /batch', (key) => post('/batch', [{ key, value: order }])],
    ['POST /txn', (key) => post('/txn', [{ key, value: order }])],
  ])('stores its digits with %s', async (_, write) => {
    await peer.delete('foreign');
    await write('foreign');
    expect(await readText('foreign')).toBe(ORDER);
  });

  test.each<[string, () => Promise<unknown>]>([
    ['the event publish', () => emit('publish', 'orders', order)],
    ['POST /topics', () => post('/topics/orders', order)],
  ])('publishes its digits with %s', async (_, publish) => {
    const subscription = peer.subscribe('orders');
    await subscription.ready;
    await publish();
    const received = await subscription.next();
    await subscription.return();
    expect(JSON.stringify(received.value)).toContain(ORDER);
  });

  test('learns that an increment is too large', async () => {
    const { error } = await emit('incr', 'count', parseExactly(ID));
    expect(error?.message).toContain(ID);
  });
});
