import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import type { CopyRow } from '../../../../src/replica/state/store-interface.ts';
import { newId } from '../../../../src/runtime/new-id.ts';
import { openStore } from '../../../../src/storage/open-store.ts';
import type { Store } from '../../../../src/storage/store-types.ts';
import { StoreModel, WRITER_IDS } from '../../compliance/store.model.ts';
import { eventually } from '../../../tools/eventually.ts';
import { EMPTY_BATCH } from '../../../unit/replica/store.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const GONE = 'orders@k3x9ab12' as BucketName;
const KEPT = 'kept' as BucketName;
const DROPPED: CopyRow = { bucket: GONE, state: 'dropped', policy: 'lww', epoch: 2 };

let directory: string;
let store: Store;

const open = async (): Promise<Store> => (await openStore({ directory, newId })).begin();

async function reopen(): Promise<void> {
  await store.close();
  store = await open();
}

function fill(bucket: BucketName, value: string, count: number): void {
  const writerId = WRITER_IDS[0] as WriterId;
  const ops = Array.from({ length: count }, (_, i) => ({ bucket, writerId, key: `k${i}`, value }));
  store.commit(new StoreModel().batch(ops));
}

const isOnDisk = (text: string): boolean => {
  const logFiles = readdirSync(directory).filter((name) => name.endsWith('.log'));
  return logFiles.some((name) => readFileSync(join(directory, name)).includes(text));
};

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'rumeur-wipe-'));
  store = await open();
  fill(GONE, '"secret"', 500);
  fill(KEPT, '"public"', 10);
  await store.flushed();
});

afterEach(async () => {
  await store.close();
  rmSync(directory, { recursive: true, force: true });
});

test('a dropped bucket leaves the index at once, and the disk without further writes', async () => {
  const before = store.indexBytes;
  expect(isOnDisk('secret')).toBe(true);
  store.commit({ ...EMPTY_BATCH, copies: [DROPPED] });
  expect(store.view.get(GONE, 'k1')).toEqual([]);
  expect(store.indexBytes).toBeLessThan(before / 4);
  await eventually('the values have left the disk', () => !isOnDisk('secret'));
  await reopen();
  const { permanentKeys, vector, copy } = store.initial.buckets.get(GONE) ?? {};
  expect(permanentKeys).toBe(0);
  expect(vector?.size).toBe(0);
  expect(copy).toEqual({ state: 'dropped', policy: 'lww', epoch: 2 });
  expect(store.initial.buckets.get(KEPT)?.permanentKeys).toBe(10);
});

test('a deleted bucket leaves no marker', async () => {
  store.commit({ ...EMPTY_BATCH, copies: [DROPPED] });
  store.commit({ ...EMPTY_BATCH, copies: [{ bucket: GONE, state: 'deleted' }] });
  await reopen();
  expect([...store.initial.buckets.keys()]).toEqual([KEPT]);
});

test('a bucket that is held again has only its new writes after a restart', async () => {
  // The wiped bytes are too small a part of this log to cause a compaction, so the replay reads them.
  fill('large' as BucketName, JSON.stringify('x'.repeat(2 ** 16)), 140);
  store.commit({ ...EMPTY_BATCH, copies: [DROPPED] });
  store.commit({ ...EMPTY_BATCH, copies: [{ ...DROPPED, state: 'joining' }] });
  fill(GONE, '"again"', 3);
  await reopen();
  expect(isOnDisk('secret')).toBe(true);
  expect(store.initial.buckets.get(GONE)).toMatchObject({ permanentKeys: 3, copy: { state: 'joining' } });
  const values = [...store.view.cells(GONE, {})].map(([entry]) => entry?.value);
  expect(values).toEqual(Array(3).fill('"again"'));
});

test('an open snapshot still reads a wiped bucket', async () => {
  const snapshot = store.view.openSnapshot?.();
  store.commit({ ...EMPTY_BATCH, copies: [DROPPED] });
  await store.compact();
  const chunks = snapshot?.read(GONE) ?? [];
  const values = [...chunks].flat(2).map(({ value }) => value);
  snapshot?.close();
  expect(values).toEqual(Array(500).fill('"secret"'));
});
