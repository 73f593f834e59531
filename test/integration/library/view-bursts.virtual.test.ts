/** A view shows only states that its peer has had, also if its feed needs many pages to get from one to the next. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, LiveView, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const bucket = 'bank';
const BRANCHES = ['{a}', '{b}', '{c}', '{d}'];
const ACCOUNTS = 40;
const RECEIPT = 'x'.repeat(4000);

/** Each batch overwrites one key of the previous batch. After any number of batches, the total is zero. */
async function transferInBurst(peer: Peer, amount: number): Promise<void> {
  const writes: Promise<unknown>[] = [];
  for (let i = 1; i <= ACCOUNTS; i++) {
    for (const branch of BRANCHES) {
      const changes = [
        { key: `${branch}cash`, value: -((amount - 1) * ACCOUNTS + i) },
        { key: `${branch}account${i}`, value: amount },
        { key: `${branch}receipt${i}`, value: RECEIPT },
      ];
      // Calls of different sessions do not wait for each other.
      writes.push(peer.session().batch(changes, { bucket }));
    }
  }
  await Promise.all(writes);
}

function sumBalances(view: LiveView): number {
  const { entries } = view.getSnapshot();
  return entries.reduce((sum, { value }) => sum + (typeof value === 'number' ? value : 0), 0);
}

const waitForAmount = (view: LiveView, amount: number) =>
  eventually('the view has the whole burst', () => {
    const accounts = view.getSnapshot().entries.filter(({ value }) => value === amount);
    return accounts.length === BRANCHES.length * ACCOUNTS;
  });

describe.each<[string, (peer: Peer) => Promise<Database>]>([
  ['an embedded view', (peer) => Promise.resolve(peer)],
  ['a remote view', async (peer) => fixture.track(await connect(peer.url))],
])('%s', (_name, open) => {
  test.each([
    ['a plain bucket', {}],
    ['a leader bucket', { policy: 'leader', voters: 1 }],
    ['a sharded bucket', { shards: 4, replicas: 1 }],
  ] as const)('of %s has the right total during bursts, also if it loads meanwhile', async (_, settings) => {
    const peer = await fixture.open('a');
    await peer.createBucket(bucket, settings);
    await peer.set('ready', true, { bucket });
    const db = await open(peer);
    const totals = new Set<number>();
    const views: LiveView[] = [];
    for (let amount = 1; amount <= 4; amount++) {
      const view = db.view({ bucket });
      view.subscribe(() => totals.add(sumBalances(view)));
      views.push(view);
      await nextTurn();
      await transferInBurst(peer, amount);
      for (const each of views) await waitForAmount(each, amount);
    }
    expect(totals).toEqual(new Set([0]));
  });

  test('shows a change that a burst of other keys has preceded', async () => {
    const peer = await fixture.openWith();
    const view = (await open(peer)).view({ prefix: 'in' });
    await view.ready;
    const write = (prefix: string) =>
      peer.setMany(Array.from({ length: 1000 }, (_, i) => [`${prefix}${i}`, i]));
    await Promise.all(['a', 'b', 'in'].map(write));
    // The last page is empty. A heartbeat would complete it only after 15 seconds.
    await eventually('the change arrives', () => view.get('in0') === 0, { withinMs: 10_000 });
  });

  test('drops the keys of a batch together when they expire', async () => {
    const peer = await fixture.openWith();
    const view = (await open(peer)).view();
    await view.ready;
    const sizes: number[] = [];
    view.subscribe(() => sizes.push(view.getSnapshot().entries.length));
    const batchSize = 997;
    const write = (prefix: string) =>
      peer.batch(
        Array.from({ length: batchSize }, (_, i) => ({ key: `${prefix}${i}`, value: i, ttlMs: 2000 })),
      );
    await Promise.all(['a', 'b', 'c'].map(write));
    const expiredAt = Date.now() + 2000;
    await eventually('the batches arrive', () => sizes.length > 0 || Date.now() > expiredAt);
    // After this stall, more expiries are due than the peer reports in one turn.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, expiredAt - Date.now());
    await eventually('the batches expire', () => view.getSnapshot().entries.length === 0);
    expect(sizes.filter((size) => size % batchSize !== 0)).toEqual([]);
  });
});
