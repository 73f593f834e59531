import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { RumeurError } from '../../../src/model/base/errors.ts';
import { DEFAULT_BUCKET, type LinkId } from '../../../src/model/base/ids.ts';
import { splitBundle } from '../../../src/protocol/bundles.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { Replica } from '../../../src/replica/replica.ts';
import type { Durability } from '../../../src/config/config.ts';
import { ReplicaLoop } from '../../../src/runtime/replica-loop.ts';
import { openMemory } from '../../../src/storage/open-store.ts';
import { eventually } from '../../tools/eventually.ts';
import { StallableDisk } from '../../tools/stallable-disk.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { REPLICA_SETTINGS } from './replica-settings.ts';

const rethrow = (error: RumeurError): void => {
  throw error;
};

async function start(pendingWrites: number, durability: Durability = 'fsync', onFailure = rethrow) {
  const disk = new StallableDisk();
  const readable = await openMemory(nanoid, disk);
  const store = await readable.begin();
  disk.hold();
  const settings = { ...REPLICA_SETTINGS, pingMs: 10 };
  const ignore = (): void => undefined;
  const seed = [1, 2, 3, 4] as const;
  const replica = new Replica(settings, store.initial, store.view, seed);
  const loop = new ReplicaLoop(replica, store, {
    durability,
    pendingWrites,
    wallClock: Date.now,
    onChanges: ignore,
    onDelivery: ignore,
    onLog: ignore,
    onFailure,
  });
  return { loop, disk };
}

const ops = (key: string, bytes: number) => [{ key, value: '1'.repeat(bytes) }];
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('runs due timers during a flood of messages', async () => {
  const { loop } = await start(1);
  const link = 1 as LinkId;
  const sent: string[] = [];
  const ignore = (): void => undefined;
  loop.start({
    send: (_, bytes) => void sent.push(...splitBundle(bytes).map((part) => decodeMessage(part).type)),
    dial: ignore,
    close: ignore,
    pause: ignore,
    resume: ignore,
    stop: () => Promise.resolve(),
  });
  loop.enqueue({ kind: 'linkOpened', link, direction: 'in', remote: 'b' });
  const hello = RawPeer.buildHello({ cluster: 'rumeur' });
  loop.received({ link, bytes: encodeMessage(hello) });
  const credit = encodeMessage({ type: 'credit', request: 1, chunks: 1 });
  for (let i = 0; i < 200_000; i++) loop.received({ link, bytes: credit });
  loop.received({ link, bytes: encodeMessage({ type: 'ping', id: 1, clock: 0 }) });
  while (!sent.includes('pong')) await turn();
  await loop.leave();
  const beforePong = sent.slice(0, sent.indexOf('pong'));
  const pings = beforePong.filter((type) => type === 'ping');
  expect(pings.length).toBeGreaterThan(2);
});

describe('writes that wait for the disk', () => {
  test('count as pending until flushed, and further writes fail with OVERLOADED', async () => {
    const { loop, disk } = await start(3);
    const first = [1, 2, 3].map((i) => loop.write(DEFAULT_BUCKET, ops(`k${i}`, 1)));
    // The replica has applied the writes. Only the flush is pending.
    for (let i = 0; i < 5; i++) await turn();
    await expect(loop.write(DEFAULT_BUCKET, ops('k4', 1))).rejects.toMatchObject({
      code: 'OVERLOADED',
      message: expect.stringContaining('3 writes'),
    });
    disk.release();
    await Promise.all(first);
    await loop.write(DEFAULT_BUCKET, ops('k5', 1));
  });

  test('are also limited in bytes, but a single oversized write is accepted', async () => {
    const { loop, disk } = await start(1000);
    const large = loop.write(DEFAULT_BUCKET, ops('large', 70 * 2 ** 20));
    await turn();
    await expect(loop.write(DEFAULT_BUCKET, ops('small', 1))).rejects.toMatchObject({
      code: 'OVERLOADED',
      message: expect.stringContaining('bytes'),
    });
    disk.release();
    await large;
    await loop.write(DEFAULT_BUCKET, ops('small', 1));
  });
});

describe('a disk that fails', () => {
  test('is detected even if writes do not wait for the disk', async () => {
    const failures: RumeurError[] = [];
    const { loop, disk } = await start(10, 'memory', (error) => void failures.push(error));
    await loop.write(DEFAULT_BUCKET, ops('a', 1));
    disk.fail('ENOSPC');
    await eventually('the loop has failed', () => failures.length > 0);
    expect(failures).toMatchObject([{ code: 'DISK_FULL' }]);
    await expect(loop.write(DEFAULT_BUCKET, ops('b', 1))).rejects.toBe(failures[0]);
  });

  test('rejects both applied and queued writes in the same tick', async () => {
    const failures: RumeurError[] = [];
    const { loop, disk } = await start(10, 'fsync', (error) => void failures.push(error));
    const applied = loop.write(DEFAULT_BUCKET, ops('a', 1));
    for (let i = 0; i < 5; i++) await turn();
    const queued = loop.write(DEFAULT_BUCKET, ops('b', 1));
    disk.fail('ENOSPC');
    expect(failures).toMatchObject([{ code: 'DISK_FULL' }]);
    await expect(applied).rejects.toBe(failures[0]);
    await expect(queued).rejects.toBe(failures[0]);
  });
});

describe('a stalled disk', () => {
  afterEach(() => void jest.useRealTimers());

  test('rejects writes after five seconds, until the disk responds', async () => {
    jest.useFakeTimers({ doNotFake: ['setImmediate', 'queueMicrotask', 'nextTick'] });
    const { loop, disk } = await start(10);
    const waiting = loop.write(DEFAULT_BUCKET, ops('a', 1));
    for (let i = 0; i < 3; i++) await turn();
    jest.advanceTimersByTime(5_001);
    await turn();
    const rejection = { code: 'DISK_FAILED', retryable: true, message: expect.stringContaining('5 seconds') };
    await expect(waiting).rejects.toMatchObject(rejection);
    await expect(loop.write(DEFAULT_BUCKET, ops('b', 1))).rejects.toMatchObject(rejection);
    expect(loop.stalled?.error).toMatchObject(rejection);
    disk.release();
    await turn();
    expect(loop.stalled).toBeUndefined();
    await loop.write(DEFAULT_BUCKET, ops('b', 1));
  });
});

test('leave() waits for a stalled disk without busy-looping', async () => {
  const { loop, disk } = await start(20, 'memory');
  const scheduled = jest.spyOn(globalThis, 'setImmediate');
  const writes = Array.from({ length: 10 }, () => loop.write(DEFAULT_BUCKET, ops('k', 2 ** 20)));
  // The test and its runner schedule callbacks too.
  const runLoop = scheduled.mock.lastCall?.[0];
  expect(runLoop).toBeDefined();
  for (let i = 0; i < 30; i++) await turn();
  scheduled.mockClear();
  let hasLeft = false;
  const left = loop.leave().then(() => {
    hasLeft = true;
  });
  for (let i = 0; i < 50; i++) await turn();
  expect(hasLeft).toBe(false);
  expect(scheduled.mock.calls.filter(([callback]) => callback === runLoop)).toEqual([]);
  scheduled.mockRestore();
  disk.release();
  await Promise.all([left, ...writes]);
});

describe('writes that do not wait for the disk', () => {
  test('are delayed while the disk backlog is full, and rejected beyond the pending limit', async () => {
    const { loop, disk } = await start(20, 'memory');
    const written: number[] = [];
    const writes = Array.from({ length: 20 }, async (_, i) => {
      await loop.write(DEFAULT_BUCKET, ops(`k${i}`, 2 ** 20));
      written.push(i);
    });
    for (let i = 0; i < 60; i++) await turn();
    // Nine writes complete. The first has been handed to the disk, and the next eight fill the 8 MiB backlog.
    expect(written.length).toBe(9);
    for (let i = 0; i < 9; i++) {
      const pending = loop.write(DEFAULT_BUCKET, ops('more', 1));
      writes.push(pending.then(() => undefined));
    }
    await expect(loop.write(DEFAULT_BUCKET, ops('one too many', 1))).rejects.toMatchObject({
      code: 'OVERLOADED',
    });
    disk.release();
    await Promise.all(writes);
  });
});

test('leave() lets the process exit if a reply of the last turn causes another request', async () => {
  const { loop } = await start(1);
  // A frozen clock keeps the request and the goodbye in one time slice.
  const clock = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  const ask = () => loop.request({ kind: 'catchUp', bucket: DEFAULT_BUCKET, withinMs: 0 });
  const scheduled = jest.spyOn(globalThis, 'setImmediate');
  const late = ask().then(ask, ask);
  // The test runner schedules callbacks too.
  const runLoop = scheduled.mock.lastCall?.[0];
  expect(runLoop).toBeDefined();
  await Promise.all([loop.leave(), expect(late).rejects.toMatchObject({ code: 'CLOSED' })]);
  clock.mockRestore();
  const lastTurn = turn();
  scheduled.mockClear();
  await lastTurn;
  const furtherTurns = scheduled.mock.calls.filter(([callback]) => callback === runLoop).length;
  scheduled.mockRestore();
  expect(furtherTurns).toBe(0);
});
