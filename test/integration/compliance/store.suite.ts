import assert from 'node:assert/strict';
import { setImmediate as nextTurn, setTimeout } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { DEFAULT_BUCKET, type BucketName, type WriterId, type PeerId } from '../../../src/model/base/ids.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { MemberRecord } from '../../../src/protocol/member-records.ts';
import type { StoreBatch } from '../../../src/replica/state/store-interface.ts';
import type { Store } from '../../../src/storage/store-types.ts';
import { BUCKETS, expectSame, KEYS } from './store.checks.ts';
import { comparable, type ModelOp, WRITER_IDS, StoreModel } from './store.model.ts';
import { testRandomBatches } from './store.random.ts';
import { isLong } from '../../tools/long.ts';

/** Opens, reopens and disposes of one store at a time. */
export interface StoreUnderTest {
  open(): Promise<Store>;
  /**
   * Closes the store cleanly and opens the same data again. Does nothing for a store that is not persistent.
   */
  reopen(store: Store): Promise<Store>;
  /** Closes the store if it is still open, and removes its data. */
  dispose(store: Store): Promise<void>;
}

const BUCKET = DEFAULT_BUCKET;
const WRITER_ID = WRITER_IDS[0] as WriterId;
const OTHER_WRITER_ID = WRITER_IDS[1] as WriterId;
const op = (key: string, value: string | null, more: Partial<ModelOp> = {}): ModelOp => ({
  bucket: BUCKET,
  writerId: WRITER_ID,
  key,
  value,
  ...more,
});
const EMPTY_BATCH: StoreBatch = { puts: [], vectors: [], gcWatermarks: [], dropped: [], members: [] };

/**
 * Checks the `Store` contract, for any file system.
 * @param isPersistent whether the store has files, so that its data survives a close
 * @param randomRuns the number of random histories to run
 */
export function storeCompliance(
  name: string,
  { isPersistent }: { isPersistent: boolean },
  engine: () => Promise<StoreUnderTest>,
  randomRuns = isLong ? 40 : 8,
): void {
  const testWithFiles = isPersistent ? test : test.skip;
  describe(`${name} store`, () => {
    let fixture: StoreUnderTest;
    let store: Store;
    let model: StoreModel;

    const commit = (...ops: ModelOp[]): number => store.commit(model.batch(ops));

    beforeEach(async () => {
      fixture = await engine();
      store = await fixture.open();
      model = new StoreModel();
    });
    afterEach(() => fixture.dispose(store));

    test('a new store is empty', () => {
      expect(store.provenance).toBe('new');
      expect(comparable(store.initial)).toEqual({ clock: 0n, buckets: [] });
      expect(store.initial.addresses).toEqual([]);
      expectSame(store.view, model);
    });

    test('a batch is visible when commit returns, and after it is flushed', async () => {
      commit(op('a', '1'), op('b', '2'));
      expectSame(store.view, model);
      await store.flushed();
      expectSame(store.view, model);
    });

    test('overwriting a key moves its row in the dot index, and a delete is stored as a tombstone entry', async () => {
      commit(op('a', '1'), op('b', '2'));
      await store.flushed();
      commit(op('a', '3', { writerId: OTHER_WRITER_ID }), op('b', null));
      const dots = [...store.view.dots(BUCKET, WRITER_ID, 1, 9, 'rising')];
      expect(dots.map((row) => row.seq)).toEqual([3]);
      const tombstones = [...store.view.collectable(BUCKET, WRITER_ID, 1, 9)];
      expect(tombstones.map((row) => row.seq)).toEqual([3]);
      expect(store.view.get(BUCKET, 'b')[0]?.value).toBeNull();
      expectSame(store.view, model);
      await store.flushed();
      expectSame(store.view, model);
    });

    test('the last write to a key is always visible while earlier batches are being flushed', async () => {
      for (let round = 0; round < 20; round++) {
        commit(op('a', `first ${round}`), op('b', `${round}`));
        commit(op('a', `second ${round}`));
        const written = store.flushed();
        await nextTurn();
        commit(op('a', `third ${round}`));
        expectSame(store.view, model, [{}]);
        await written;
        expectSame(store.view, model, [{}]);
      }
      await store.flushed();
      expectSame(store.view, model);
    });

    test('keys are returned in byte order', async () => {
      for (const key of [...KEYS].reverse()) commit(op(key, key.slice(0, 3)));
      expectSame(store.view, model);
      await store.flushed();
      expectSame(store.view, model);
      for (const key of KEYS) commit(op(key, 'again'));
      expectSame(store.view, model);
    });

    test('an abandoned scan does not affect later reads and writes', async () => {
      commit(...KEYS.map((key) => op(key, '1')));
      await store.flushed();
      for (let round = 0; round < 50; round++) {
        for (const cell of store.view.cells(BUCKET, {})) {
          if (cell[0]?.key === 'ab') break;
        }
        for (const row of store.view.dots(BUCKET, WRITER_ID, 1, 99, 'falling')) {
          if (row.seq % 3 === 0) break;
        }
        commit(op('ab', `${round}`));
        if (round % 7 === 0) await store.flushed();
      }
      expectSame(store.view, model);
    });

    test('values of any size are returned exactly, and do not change after they are read', async () => {
      const sizes = [2, 1, 100, 4000, 40_000, 1_048_576, 33_000];
      const rows = sizes.map((size, i) => ({ key: KEYS[i] as string, value: `${i}`.repeat(size) }));
      for (const { key, value } of rows) commit(op(key, null), op(key, value));
      const read = () => rows.map(({ key }) => store.view.get(BUCKET, key)[0]?.value);
      const before = read();
      await store.flushed();
      const after = read();
      const scanned = [...store.view.cells(BUCKET, {})].flat();
      commit(...rows.map(({ key }) => op(key, 'other')));
      await store.flushed();
      rows.forEach(({ key, value }, i) => {
        const entry = scanned.find((candidate) => candidate.key === key);
        // Compare booleans, so that a failure does not print a 1 MiB diff.
        expect(before[i] === value).toBe(true);
        expect(after[i] === value).toBe(true);
        expect(entry?.value === value).toBe(true);
      });
    });

    test('concurrent flushes are shared, and a flush resolves at once when nothing is pending', async () => {
      await Promise.all([store.committed(), store.flushed()]);
      for (let i = 0; i < 300; i++) commit(op(`key ${i % 10}`, `${i}`));
      await Promise.all(Array.from({ length: 300 }, () => store.flushed()));
      expect([...store.view.cells(BUCKET, { prefix: 'key' })]).toHaveLength(10);
    });

    testWithFiles('stored data survives a reopen', async () => {
      const addresses = [
        { url: 'http://a:1', source: 'added', id: 'P'.repeat(21) as PeerId, removed: true },
      ] as const;
      commit(op('a', '1'), op('b', null), op('a', '2', { bucket: BUCKETS[1] as BucketName }));
      store.commit({ ...EMPTY_BATCH, addresses });
      await store.flushed();
      commit(op('c', '3', { writerId: WRITER_IDS[2] as WriterId }));
      const { peerId, writerId } = store.initial;
      store = await fixture.reopen(store);
      expect(store.provenance).toBe('untouched');
      expect(store.initial).toMatchObject({ peerId, writerId, addresses });
      expect(comparable(store.initial)).toEqual(model.stored());
      expectSame(store.view, model);
    });

    testWithFiles('a changed writer id is used after a reopen', async () => {
      const writerId = 'N'.repeat(21) as WriterId;
      store.commit({ ...EMPTY_BATCH, writerId });
      store = await fixture.reopen(store);
      expect(store.initial.writerId).toBe(writerId);
    });

    testWithFiles('the reported sizes grow with the content', async () => {
      const before = store.sizes();
      assert.ok(before);
      commit(...KEYS.map((key) => op(key, 'v'.repeat(30_000))));
      await store.flushed();
      const { fileBytes, liveBytes, freeBytes } = store.sizes() ?? before;
      expect(liveBytes - before.liveBytes).toBeGreaterThanOrEqual(KEYS.length * 30_000);
      expect(fileBytes).toBeGreaterThanOrEqual(liveBytes);
      expect(freeBytes).toBeLessThanOrEqual(fileBytes - liveBytes);
    });

    test('a closed store rejects commits, and closing it again does nothing', async () => {
      await store.close();
      await store.close();
      expect(() => commit(op('a', '1'))).toThrow('closed');
    });

    test('stores siblings with their contexts, and replaces or removes them', async () => {
      const a = op('a', '1', { writerId: OTHER_WRITER_ID });
      const b = op('a', '2', { kind: 'beside', hasContext: true });
      commit(a, b, op('a', null, { kind: 'beside', hasContext: true }), op('b', '1', { hasContext: true }));
      expect(store.view.get(BUCKET, 'a')).toHaveLength(3);
      // The store must distinguish an empty context from a missing context.
      expect(store.view.get(BUCKET, 'b')[0]?.context?.size).toBe(0);
      expectSame(store.view, model);
      await store.flushed();
      expectSame(store.view, model);
      commit(op('a', '3', { writerId: OTHER_WRITER_ID, hasContext: true }), op('b', '', { kind: 'drop' }));
      expectSame(store.view, model);
      store = await fixture.reopen(store);
      expectSame(store.view, model);
    });

    test('range hashes count each write once, whether it is pending or flushed', async () => {
      for (let round = 0; round < 60; round++) {
        // Each round deletes another key, skips other sequence numbers, and waits differently.
        const ops = KEYS.map((key, i) => {
          const isDeleted = i === round % 5;
          const value = isDeleted ? null : `${round}`;
          const skip = (round * i) % 90;
          return op(key, value, { skip });
        });
        commit(...ops);
        if (round % 3 === 0) void store.flushed();
        if (round % 4 === 0) await store.flushed();
        else await setTimeout(round % 3);
        expectSame(store.view, model, []);
      }
    });

    test('a removed cell leaves no index rows', async () => {
      commit(op('a', '1'), op('b', null));
      await store.flushed();
      commit(op('a', '', { kind: 'drop' }), op('b', '', { kind: 'drop' }));
      await store.flushed();
      expect([...store.view.cells(BUCKET, {})]).toEqual([]);
      expect([...store.view.dots(BUCKET, WRITER_ID, 1, 9, 'rising')]).toEqual([]);
      expect([...store.view.collectable(BUCKET, WRITER_ID, 1, 9)]).toEqual([]);
      expectSame(store.view, model);
    });

    testWithFiles(
      'GC watermarks and members survive a reopen, but removed vector rows and removed members stay removed',
      async () => {
        // Each pair of numbers bounds an interval: 1 to 6, 11 to 16, and so on.
        const createIntervals = (): number[] => Array.from({ length: 2_000 }, (_, i) => 5 * i + 1);
        const vector = new VersionVector(
          WRITER_IDS.map((writerId) => [writerId, createIntervals()] as const),
        );
        vector.add(WRITER_ID, 2 ** 52, 2 ** 53 - 1);
        const record: MemberRecord = {
          peer: 'P'.repeat(21) as PeerId,
          name: 'Zoë',
          url: 'http://zoe.example:3001',
          number: 0xffff_ffff_ffff_ffffn as Stamp,
          writerIds: WRITER_IDS,
          vectors: BUCKETS.map((bucket) => [bucket, vector.clone()] as const),
          evictedUpTo: 1n as Stamp,
          downUpTo: 2n as Stamp,
          bannedAt: 4n as Stamp,
          readmittedAt: 3n as Stamp,
        };
        const rows = (intervals: number[]) => [{ bucket: BUCKET, writerId: WRITER_ID, intervals }];
        const upTo = 0xffff_ffff_ffff_ffffn as Stamp;
        store.commit({
          ...EMPTY_BATCH,
          vectors: rows([1, 5]),
          gcWatermarks: rows([2, 3]),
          dropped: [{ bucket: BUCKET, upTo }],
          members: [
            { ...record, number: 1n as Stamp },
            record,
            { ...record, peer: 'Q'.repeat(21) as PeerId },
          ],
        });
        // The store must not be affected if the caller later modifies a vector that it passed in.
        const [, passedVector] = record.vectors[0] ?? [];
        passedVector?.add(OTHER_WRITER_ID, 1, 100_000);
        store = await fixture.reopen(store);
        const storedRows = (): object => {
          const { vector: covered, gcWatermark, droppedUpTo } = store.initial.buckets.get(BUCKET) ?? {};
          return {
            vector: covered && [...covered.entries()],
            gcWatermark: gcWatermark && [...gcWatermark.entries()],
            droppedUpTo,
          };
        };
        expect(storedRows()).toMatchObject({
          vector: [[WRITER_ID, [1, 5]]],
          gcWatermark: [[WRITER_ID, [2, 3]]],
          droppedUpTo: upTo,
        });
        const toComparable = ({ vectors, ...rest }: MemberRecord): unknown => ({
          ...rest,
          vectors: vectors.map(([bucket, bucketVector]) => [bucket, bucketVector.toText()]),
        });
        const expected = { ...record, vectors: BUCKETS.map((bucket) => [bucket, vector] as const) };
        expect(store.initial.members.map(toComparable)).toEqual(
          [expected, { ...expected, peer: 'Q'.repeat(21) as PeerId }].map(toComparable),
        );
        store.commit({
          ...EMPTY_BATCH,
          vectors: rows([]),
          removedMembers: [record.peer],
        });
        store = await fixture.reopen(store);
        // GC watermarks never decrease.
        const left = { vector: [], gcWatermark: [[WRITER_ID, [2, 3]]] };
        expect(storedRows()).toMatchObject(left);
        expect(store.initial.members.map(({ peer }) => peer)).toEqual(['Q'.repeat(21)]);
      },
    );

    testRandomBatches(engine, isPersistent, randomRuns);
  });
}
