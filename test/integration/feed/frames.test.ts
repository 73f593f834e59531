import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { Connection } from '../../../src/client/connection.ts';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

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
  for (const name of ['change', 'changes']) {
    connection.onEvent(name, (event: object) => sizes.push(JSON.stringify(event).length));
  }
  return { db, sizes };
}

test('a view loads many keys in a frame', async () => {
  const { db, sizes } = await connectAndRecord();
  const view = db.view({ prefix: 'todo/' });
  await view.ready;
  expect(view.getSnapshot().entries.map(({ key }) => key)).toEqual(KEYS);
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
