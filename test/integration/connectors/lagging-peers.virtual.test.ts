/** A connector loses no delete and moves no key back, whichever peers it reaches. */
import { expect, jest, test } from '@jest/globals';
import { getConnector, runConnector, type Sink } from '../../../src/connectors/index.ts';
import { readStates } from '../../../src/connectors/records.ts';
import type { Database } from '../../../src/index.ts';
import { KvService } from '../../../src/services/kv/kv-service.ts';
import { EPHEMERAL, type Fixture, withFixture } from '../ephemeral/fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { MemoryTarget } from './memory-target.ts';
import { openRumeurSink } from './sinks/open-rumeur-sink.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

function start(fixture: Fixture, db: Database, bucket: string, to: Sink): { close(): Promise<void> } {
  const ending = new AbortController();
  const running = runConnector(db, 'c', { from: { bucket }, to }, { signal: ending.signal });
  return fixture.track({
    close() {
      ending.abort();
      return running;
    },
  });
}

const waitForRows = (target: MemoryTarget, ...ids: string[]): Promise<boolean> =>
  eventually(`the target has [${ids.join()}]`, () => {
    const stored = [...target.rows.keys()].sort();
    return stored.join() === ids.join();
  });

test(
  'a runner sweeps the buckets that were deleted or replaced while no runner was up',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db } = await fixture.connect(peer);
    const target = new MemoryTarget();
    for (const bucket of ['t-1', 't-2']) {
      await db.createBucket(bucket);
      await db.set('old', 1, { bucket });
    }
    const first = start(fixture, db, 't-*', target.createSink());
    await waitForRows(target, 't-1/old', 't-2/old');
    await first.close();
    for (const bucket of ['t-1', 't-2']) await db.deleteBucket(bucket);
    await db.createBucket('t-2');
    await db.set('new', 1, { bucket: 't-2' });
    start(fixture, db, 't-*', target.createSink());
    await waitForRows(target, 't-2/new');
  }),
);

test(
  'a runner waits at a peer that knows only another bucket of the same name',
  withFixture(async (fixture) => {
    const current = await fixture.openPeer();
    const behind = await fixture.openPeer();
    for (const peer of [current, behind]) await peer.createBucket('t');
    await current.set('k', 1, { bucket: 't' });
    const target = new MemoryTarget();
    const first = start(fixture, current, 't', target.createSink());
    await waitForRows(target, 't/k');
    await first.close();
    target.fence = { scope: '', token: 0 };
    start(fixture, behind, 't', target.createSink());
    await eventually('the runner waits', async () => (await getConnector(behind, 'c')).state === 'waiting');
    expect(target.content).toEqual({ 't/k': 1 });
  }),
);

test.each([{}, { shards: 2, replicas: 2 }])(
  'a read outside the feed refuses a holder that lags: %j',
  (layout) =>
    withFixture(async (fixture) => {
      const ahead = await fixture.openPeer({ dataDir: `${fixture.folder}/ahead` });
      const { peer: behind, proxy } = await fixture.openBehindProxy(ahead, {
        dataDir: `${fixture.folder}/behind`,
      });
      const scope = { bucket: 't', prefix: 'p/' };
      await ahead.createBucket('t', layout);
      await eventually('both peers serve', async () => {
        const { placement } = await behind.showBucket('t');
        return placement.every(({ holders }) => {
          const serving = holders.filter(({ state }) => state === 'serving');
          return serving.length === 2;
        });
      });
      proxy.partition();
      await ahead.bucket('t').set('p/k', 1);
      const { cursor } = await ahead.retainChanges('c', scope);
      const delivered = { ...scope, positions: new Map([['t', { cursor }]]) };
      const read = () => readStates(behind, [{ bucket: 't', key: 'p/k' }], delivered);
      await expect(read()).rejects.toMatchObject({ code: 'CATCHING_UP' });
      proxy.heal();
      expect(await eventually('the holder catches up', read)).toMatchObject([{ value: '1' }]);
    })(),
);

test(
  'a receiver that drops repeated ids sees each disappearance and return of an ephemeral key',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    await peer.createBucket('connectors', { policy: 'leader', voters: 1 });
    const { peer: host, proxy } = await fixture.openBehindProxy(peer);
    const byId = new Map<string, unknown>();
    start(fixture, peer, 'default', {
      write({ records }) {
        for (const { id, value } of records) byId.set(id, value);
        return Promise.resolve(undefined);
      },
    });
    await host.set('k', 1, EPHEMERAL);
    // A repeated id keeps its position in the map, so only a new id can become the last entry.
    for (let round = 0; round < 2; round++) {
      await eventually('the key is there', () => [...byId.values()].at(-1) === 1);
      proxy.partition();
      await eventually('the key is gone', () => [...byId.values()].at(-1) === undefined);
      proxy.heal();
    }
  }),
);

test.each([{ policy: 'lww' }, { policy: 'leader', voters: 1 }] as const)(
  'the rumeur sink writes nothing for the delete of an absent key: %j',
  (layout) =>
    withFixture(async (fixture) => {
      const peer = await fixture.openPeer({ dataDir: `${fixture.folder}/peer` });
      await peer.createBucket('copy', layout);
      await eventually('the bucket is writable', () => peer.bucket('copy').set('other', 1));
      const sink = await openRumeurSink(fixture, peer, 'copy');
      const record = { id: '', bucket: 'origin', key: 'absent', version: '', value: undefined };
      const write = jest.spyOn(KvService.prototype, 'write');
      try {
        await sink.write({ records: [record], checkpoint: '' });
        expect(write).not.toHaveBeenCalled();
      } finally {
        jest.restoreAllMocks();
      }
    })(),
);
