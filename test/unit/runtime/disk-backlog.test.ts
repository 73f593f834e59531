import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { DEFAULT_BUCKET, type WriterId } from '../../../src/model/base/ids.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import type { StoreBatch } from '../../../src/replica/state/store-interface.ts';
import { DiskBacklog } from '../../../src/runtime/disk-backlog.ts';
import { openMemory } from '../../../src/storage/open-store.ts';
import { StallableDisk } from '../../tools/stallable-disk.ts';

const MEBIBYTE = 2 ** 20;
const WRITER_ID = 'o'.repeat(21) as WriterId;

let seq = 0;
function createBatch(valueBytes: number): StoreBatch {
  seq++;
  const key = `k${seq}`;
  const value = '1'.repeat(valueBytes);
  const entry = sealEntry({ key, writerId: WRITER_ID, seq, stamp: createStamp(seq), value });
  const puts = [{ bucket: DEFAULT_BUCKET, key, before: [], after: [entry] }];
  return { puts, vectors: [], gcWatermarks: [], dropped: [], members: [] };
}

/** Runs all pending callbacks. */
async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Creates a backlog over a stalled disk, with mocks for its events. */
async function start() {
  const disk = new StallableDisk();
  const readable = await openMemory(nanoid, disk);
  const store = await readable.begin();
  disk.hold();
  const events = { drained: jest.fn(), slow: jest.fn(), caughtUp: jest.fn() };
  const backlog = new DiskBacklog(store, events);
  opened.push(backlog);
  return { disk, store, events, backlog };
}

const opened: DiskBacklog[] = [];
afterEach(() => {
  for (const backlog of opened.splice(0)) backlog.end();
  jest.useRealTimers();
});

describe('DiskBacklog', () => {
  test('is full above its byte limit, and emits `drained` once the commits are written', async () => {
    const { disk, events, backlog } = await start();
    for (let i = 0; i < 7; i++) backlog.commit(createBatch(MEBIBYTE));
    expect(backlog.isFull).toBe(false);
    for (let i = 0; i < 3; i++) backlog.commit(createBatch(MEBIBYTE));
    expect(backlog.isFull).toBe(true);
    await settle();
    expect(events.drained).not.toHaveBeenCalled();
    disk.release();
    await settle();
    expect(backlog.isFull).toBe(false);
    expect(events.drained).toHaveBeenCalledTimes(1);
  });

  test('emits `drained` even if the store filled the backlog itself, as in a compaction', async () => {
    const { disk, store, events, backlog } = await start();
    for (let i = 0; i < 10; i++) store.commit(createBatch(MEBIBYTE));
    expect(backlog.mustWait()).toBe(true);
    disk.release();
    await settle();
    expect(events.drained).toHaveBeenCalledTimes(1);
  });

  test('emits `drained` again each time it fills up and empties', async () => {
    const { disk, events, backlog } = await start();
    for (const times of [1, 2]) {
      disk.hold();
      while (!backlog.isFull) backlog.commit(createBatch(MEBIBYTE));
      disk.release();
      await settle();
      expect(events.drained).toHaveBeenCalledTimes(times);
    }
  });

  test('throws on commit after the store has failed', async () => {
    const { disk, store, backlog } = await start();
    const failed = new Promise((resolve) => store.onFailure(resolve));
    disk.fail('EIO');
    void store.flushed().catch(() => undefined);
    backlog.commit(createBatch(1));
    await store.committed().catch(() => undefined);
    expect(await failed).toMatchObject({ code: 'DISK_FAILED' });
    expect(() => backlog.commit(createBatch(1))).toThrow('injected by the test');
  });
});

describe('slow disk detection', () => {
  async function advance(ms: number): Promise<void> {
    jest.advanceTimersByTime(ms);
    await settle();
  }

  /** Creates a store with a write that has just started. */
  async function startWrite() {
    jest.useFakeTimers({ doNotFake: ['setImmediate', 'queueMicrotask', 'nextTick'] });
    const fixture = await start();
    fixture.backlog.commit(createBatch(1));
    void fixture.store.committed();
    await settle();
    return fixture;
  }

  test('emits `slow` once after five seconds, and `caughtUp` when everything is flushed', async () => {
    const { disk, events, backlog } = await startWrite();
    await advance(4_900);
    expect(events.slow).not.toHaveBeenCalled();
    await advance(200);
    expect(events.slow).toHaveBeenCalledTimes(1);
    expect(events.slow.mock.calls[0]).toEqual([expect.any(Number)]);
    backlog.commit(createBatch(1));
    await advance(60_000);
    expect(events.slow).toHaveBeenCalledTimes(1);
    expect(events.caughtUp).not.toHaveBeenCalled();
    disk.release();
    await settle();
    expect(events.caughtUp).toHaveBeenCalledTimes(1);
  });

  test('emits `slow` again for the next stall', async () => {
    const { disk, events, backlog } = await startWrite();
    await advance(5_100);
    disk.release();
    await settle();
    disk.hold();
    backlog.commit(createBatch(1));
    await advance(300);
    await advance(5_000);
    await advance(5_000);
    expect(events.slow).toHaveBeenCalledTimes(2);
  });

  test('does not report a busy disk that makes progress', async () => {
    const { disk, events, backlog } = await startWrite();
    for (let i = 0; i < 10; i++) {
      await advance(3_000);
      backlog.commit(createBatch(1));
      disk.release();
      await settle();
      disk.hold();
    }
    expect(events.slow).not.toHaveBeenCalled();
  });

  test('does not report a delay caused by a suspended process', async () => {
    const { disk, events } = await startWrite();
    // When a suspended process resumes, its timers fire before it handles the completed I/O.
    jest.advanceTimersByTime(60_000);
    disk.release();
    await settle();
    expect(events.slow).not.toHaveBeenCalled();
  });

  test('emits nothing after end()', async () => {
    const { events, backlog } = await startWrite();
    backlog.end();
    await advance(60_000);
    expect(events.slow).not.toHaveBeenCalled();
  });
});
