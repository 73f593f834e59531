import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let a: Peer;
let b: Peer;

beforeAll(async () => {
  const common = { gossip: { durableWatermarkIntervalMs: 100 } } as const;
  a = await fixture.open('a', common);
  // A peer that is not a member keeps its tombstones while it is alone.
  b = await fixture.open('b', { ...common, temporary: true });
});
afterAll(async () => {
  await b.close();
  await fixture.close();
});

const DELETES: Record<string, (prefix: string) => Promise<unknown>> = {
  batch: (prefix) =>
    b.batch([
      { key: `${prefix}old`, deleted: true },
      { key: `${prefix}loaded`, deleted: true },
    ]),
  clear: (prefix) => b.clear({ prefix }),
  delete: (prefix) => Promise.all([b.delete(`${prefix}old`), b.delete(`${prefix}loaded`)]),
  invalidate: (prefix) => b.invalidate({ prefix }),
  range: (prefix) => b.clear({ from: prefix, to: `${prefix}z` }),
};

test('a load is not stored after the tombstone of its key has been collected', async () => {
  const client = await connect(a.url);
  const load = async (): Promise<string> => {
    await a.delete('slow');
    await eventually('the tombstone is collected', async () => (await a.explain('slow')).writes.length === 0);
    return 'stale';
  };
  await client.getOrSet('slow', load).finally(() => client.close());
  expect(await a.get('slow')).toBeUndefined();
});

test('every kind of delete removes the older writes and running loads of an unreachable peer', async () => {
  await a.set('unrelated', 1);
  for (const [name, remove] of Object.entries(DELETES)) {
    await a.set(`${name}/old`, 1);
    await a.getOrSet(`${name}/loaded`, async () => {
      const start = Date.now();
      await eventually('the clock advances', () => Date.now() > start);
      await remove(`${name}/`);
      return 'stale';
    });
    await a.set(`${name}/new`, 1);
  }
  await b.addPeer(a.url);
  const expected = [...Object.keys(DELETES).map((name) => `${name}/new`), 'unrelated'];
  for (const peer of [a, b]) {
    await eventually('only the other keys remain', async () => {
      expect(await peer.keys().toArray()).toEqual(expected);
      return true;
    });
  }
});
