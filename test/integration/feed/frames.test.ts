import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { Connection } from '../../../src/client/connection.ts';
import { ITEMS_EVENT, LIBRARY_HANDSHAKE } from '../../../src/contract/client-handshake.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { call, connect as connectSocket, nextEvent } from '../../tools/socket-client.ts';

const KEYS = Array.from({ length: 1000 }, (_, i) => `todo/${String(i).padStart(4, '0')}`);
const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith({});
  await peer.setMany(KEYS.map((key) => [key, 'Tea']));
  await peer.setMany(KEYS.slice(0, 100).map((key) => [`large/${key}`, 'x'.repeat(3000)]));
});
afterAll(() => fixture.close());

/** Connects a client, and records the size of each event that it receives. */
async function connectAndRecord() {
  const spy = jest.spyOn(Connection.prototype, 'onEvent');
  const db = fixture.track(await connect(peer.url));
  const connection = spy.mock.contexts[0] as Connection;
  spy.mockRestore();
  const sizes: number[] = [];
  connection.onEvent(ITEMS_EVENT, (event: object) => sizes.push(JSON.stringify(event).length));
  return { db, sizes };
}

test('a view loads many keys in a frame', async () => {
  const { db, sizes } = await connectAndRecord();
  const view = db.view({ prefix: 'todo/' });
  await view.ready;
  expect(view.getSnapshot().entries.map(({ key }) => key)).toEqual(KEYS);
  expect(sizes.length).toBeGreaterThan(0);
  expect(sizes.length).toBeLessThan(KEYS.length / 20);
});

test('a feed has the items of an embedded feed, in few frames of a bounded size', async () => {
  const { db, sizes } = await connectAndRecord();
  const load = async (source: Pick<Peer, 'changes'>): Promise<object[]> => {
    const items: object[] = [];
    for await (const item of source.changes({ since: 'start' })) {
      if (item.upToDate) break;
      items.push({ ...item, cursor: typeof item.cursor });
    }
    return items;
  };
  expect(await load(db)).toEqual(await load(peer));
  expect(sizes.length).toBeLessThan(KEYS.length / 10);
  expect(Math.max(...sizes)).toBeLessThan(16_384);
});

type Source = Pick<Peer, 'subscribe' | 'watch'>;

const STREAMS = [
  {
    name: 'subscriptions',
    field: 'message',
    open: (db: Source) => db.subscribe('shared.*'),
    send: (i: number, value: object) => peer.publish(`shared.${i}`, value),
  },
  {
    name: 'watches',
    field: 'value',
    open: (db: Source) => db.watch({ prefix: 'shared/' }),
    send: (i: number, value: object) => peer.set(`shared/${i}`, value, { tags: ['tag'] }),
  },
];

/** Changes every object in an item, as a careless application might. */
function damage(item: unknown): void {
  if (typeof item !== 'object' || item === null) return;
  for (const [name, field] of Object.entries(item)) {
    damage(field);
    Reflect.set(item, name, 'damaged');
  }
}

describe.each(STREAMS)('many $name', ({ field, open, send }) => {
  async function openMany(db: Source, count: number) {
    const streams = Array.from({ length: count }, () => open(db));
    await Promise.all(streams.map((stream) => Reflect.get(stream, 'ready')));
    return streams;
  }

  test.each([100, 20_000])('of a client get values of %i characters in order, sent once', async (length) => {
    const { db, sizes } = await connectAndRecord();
    const streams = await openMany(db, 20);
    sizes.length = 0;
    const values = Array.from({ length: 10 }, (_, i) => ({ i, text: 'x'.repeat(length) }));
    await Promise.all(values.map((value, i) => send(i, value)));
    for (const stream of streams) {
      for (const value of values) expect((await stream.next()).value).toMatchObject({ [field]: value });
    }
    const total = sizes.reduce((sum, size) => sum + size, 0);
    expect(total).toBeGreaterThan(values.length * length);
    expect(total).toBeLessThan(values.length * (length + 1500));
    await db.close();
  });

  test.each(['embedded', 'client'])('share no object (%s)', async (kind) => {
    const db = kind === 'client' ? fixture.track(await connect(peer.url)) : peer;
    const streams = await openMany(db, 4);
    await send(0, { list: [{ n: 1 }] });
    const texts = new Set<string>();
    for (const stream of streams) {
      const { value: item } = await stream.next();
      texts.add(JSON.stringify(item));
      damage(item);
      await stream.return();
    }
    expect([...texts]).toEqual([expect.stringContaining('{"list":[{"n":1}]}')]);
  });
});

test('a client of 0.1.0 gets each item in an event that names its stream', async () => {
  const socket = fixture.track(await connectSocket(peer.url, { auth: LIBRARY_HANDSHAKE }));
  const marker = nextEvent(socket, 'message');
  const { value } = await call(socket, 'subscribe', 'old');
  expect(await marker).toEqual(value);
  const event = nextEvent(socket, 'message');
  await peer.publish('old', { n: 1 });
  expect(await event).toMatchObject({ ...(value as object), topic: 'old', message: '{"n":1}' });
});
