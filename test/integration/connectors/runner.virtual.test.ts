import { afterEach, beforeEach, expect, test } from '@jest/globals';
import {
  type ConnectorDefinition,
  type ConnectorStatus,
  type CopyMarker,
  getConnector,
  listConnectors,
  listDeadLetters,
  pauseConnector,
  resumeConnector,
  resyncConnector,
  retryDeadLetters,
  runConnector,
  type SinkRecord,
  verifyConnector,
} from '../../../src/connectors/index.ts';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { MemoryTarget } from './memory-target.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

const CONFIG = { storage: 'memory' } as const;
const from = { bucket: 'default' };
const fixture = new PeerFixture();
let peer: Peer;
let target: MemoryTarget;
let logs: string[];
let stops: (() => Promise<void>)[];

beforeEach(async () => {
  peer = await fixture.openWith({ ...CONFIG, buckets: { tags: { policy: 'set' } } });
  target = new MemoryTarget();
  logs = [];
  stops = [];
});
afterEach(async () => {
  await Promise.all(stops.map((stop) => stop()));
  await fixture.close();
});

function start(
  definition: Partial<ConnectorDefinition> = {},
  runnerName = 'one',
  db: Database = peer,
): () => Promise<void> {
  const ending = new AbortController();
  const options = {
    signal: ending.signal,
    runnerName,
    onLog: (_: string, line: string) => void logs.push(line),
  };
  const running = runConnector(db, 'c', { from, to: target.createSink(), ...definition }, options);
  const stop = (): Promise<void> => {
    ending.abort();
    return running;
  };
  stops.push(stop);
  return stop;
}

const untilTarget = (content: Record<string, unknown>): Promise<unknown> =>
  eventuallyPasses('the target matches', () => expect(target.content).toEqual(content));
const untilStatus = (
  status: Partial<Record<keyof ConnectorStatus, unknown>>,
  db: Database = peer,
): Promise<unknown> =>
  eventuallyPasses('the status matches', async () =>
    expect(await getConnector(db, 'c')).toMatchObject(status),
  );

test('copies, then streams writes, deletes and expiries through a prefix and a transform', async () => {
  expect(await listConnectors(peer)).toEqual([]);
  await peer.setMany([
    ['p/a', 1],
    ['p/b', 2],
    ['p/c', 3],
    ['other', 4],
  ]);
  start({
    from: { ...from, prefix: 'p/' },
    transform: ({ value }) => (value === 0 ? undefined : { value: { n: value } }),
  });
  await untilTarget({ 'default/p/a': { n: 1 }, 'default/p/b': { n: 2 }, 'default/p/c': { n: 3 } });
  await peer.set('p/a', 0);
  await peer.delete('p/b');
  await peer.set('p/c', 5, { ttlMs: 300 });
  await peer.set('p/d', 6);
  await untilTarget({ 'default/p/d': { n: 6 } });
  await untilStatus({ state: 'streaming', lagMs: 0, copies: 1, successRate: 1, lastError: null });
});

test('another runner resumes from the checkpoint, and delivers each state once', async () => {
  await peer.setMany([
    ['a', 1],
    ['b', 2],
  ]);
  const stop = start();
  await untilStatus({ state: 'streaming', runner: 'one' });
  start({}, 'two');
  await stop();
  await peer.delete('a');
  await untilTarget({ 'default/b': 2 });
  await untilStatus({ state: 'streaming', runner: 'two', copies: 0 });
  // `a` is delivered once with its value, and once as a delete.
  expect(target.written.map(({ key }) => key).sort()).toEqual(['a', 'a', 'b']);
});

test('follows the buckets of a pattern as they are created and deleted, and delivers sets whole', async () => {
  await peer.sadd('t', ['x', 'y'], { bucket: 'tags' });
  start({ from: { bucket: '*' } });
  await peer.createBucket('later', { shards: 2, replicas: 1 });
  await peer.set('k', 1, { bucket: 'later' });
  await untilTarget({ 'tags/t': ['x', 'y'], 'later/k': 1 });
  expect(target.checkpoint).toContain('"session"');
  await peer.deleteBucket('later');
  await peer.srem('t', 'x', { bucket: 'tags' });
  await untilTarget({ 'tags/t': ['y'] });
  await peer.srem('t', 'y', { bucket: 'tags' });
  await untilTarget({});
  await eventuallyPasses('the bucket is forgotten', () => expect(target.checkpoint).not.toContain('later'));
});

test('reads only one batch ahead of a blocked target, and retries after the time limit', async () => {
  for (let i = 0; i < 10; i++) {
    await peer.setMany(Array.from({ length: 1000 }, (_, j) => [`${i}/${j}`, j] as const));
  }
  let transformed = 0;
  const transformedAtEachClose: number[] = [];
  let hasTimedOut = false;
  // The target blocks until the runner times out and closes the sink.
  target.beforeWrite = (records) => {
    const isBlocked = records.length > 0 && !hasTimedOut;
    return isBlocked ? new Promise(() => undefined) : undefined;
  };
  const close = (): Promise<void> => {
    hasTimedOut = true;
    transformedAtEachClose.push(transformed);
    return Promise.resolve();
  };
  const sink = { ...target.createSink(), close };
  start({
    to: sink,
    timeoutMs: 500,
    batch: { maxRecords: 100 },
    transform: (record) => {
      transformed++;
      return record;
    },
  });
  await eventually('all keys arrive', () => target.rows.size === 10_000);
  expect(transformedAtEachClose[0]).toBeLessThanOrEqual(3000);
  expect(logs.join()).toContain('TARGET_FAILED: the target did not respond within 500 ms');
});

test('stores rejected records and failed transforms as dead letters, until a retry or a write succeeds', async () => {
  await peer.setMany([
    ['big', 1],
    ['throws', 2],
    ['hangs', 3],
    ['renames', 4],
    ['bigint', 5],
    ['fine', 6],
  ]);
  let isBroken = true;
  target.rejects = ({ value }) => value === 1;
  start({
    transformTimeoutMs: 50,
    transform: (record) => {
      if (!isBroken) return record;
      if (record.key === 'throws') throw new Error('no');
      if (record.key === 'hangs') return new Promise(() => undefined);
      if (record.key === 'renames') return { ...record, key: 'x' };
      if (record.key === 'bigint') return { ...record, value: 1n };
      return { ...record };
    },
  });
  await untilStatus({ state: 'streaming', deadLetters: 5 });
  expect(target.content).toEqual({ 'default/fine': 6 });
  const deadLetters = await listDeadLetters(peer, 'c');
  const errors = deadLetters.map(({ error }) => error);
  expect(errors.map(({ code }) => code)).toEqual(Array<string>(5).fill('RECORD_REJECTED'));
  expect(errors.filter(({ message }) => message.startsWith('the transform'))).toHaveLength(4);
  isBroken = false;
  await retryDeadLetters(peer, 'c');
  await untilStatus({ deadLetters: 1 });
  await peer.set('big', 7);
  await untilStatus({ deadLetters: 0 });
  expect(target.rows.size).toBe(6);
});

test('counts a rejected batch against the success rate', async () => {
  await peer.set('a', 1);
  target.rejects = () => true;
  start({});
  await untilStatus({ state: 'streaming', deadLetters: 1, successRate: 0 });
});

test('stops instead of skipping when the dead letters are full', async () => {
  await peer.setMany([
    ['a', 1],
    ['b', 1],
    ['c', 1],
  ]);
  target.rejects = () => true;
  start({ maxDeadLetters: 2 });
  await untilStatus({
    state: 'retrying',
    deadLetters: 2,
    lastError: { code: 'LIMIT_REACHED', message: expect.stringContaining('dead letters is full') },
  });
  target.rejects = () => false;
  await retryDeadLetters(peer, 'c');
  await untilStatus({ state: 'streaming', deadLetters: 0 });
  await untilTarget({ 'default/a': 1, 'default/b': 1, 'default/c': 1 });
});

test('delivers nothing while it is paused', async () => {
  start();
  await untilStatus({ state: 'streaming' });
  await pauseConnector(peer, 'c');
  await untilStatus({ state: 'paused' });
  await peer.set('a', 1);
  const { updatedAt } = await getConnector(peer, 'c');
  await eventually('a later status', async () => (await getConnector(peer, 'c')).updatedAt > updatedAt);
  expect(target.content).toEqual({});
  await resumeConnector(peer, 'c');
  await untilTarget({ 'default/a': 1 });
  await expect(pauseConnector(peer, 'typo')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('takes over the target of another cluster only on a resync, and sweeps only its own keys', async () => {
  await peer.set('a', 1);
  target.fence = { scope: 'other', token: 99 };
  target.rows.set('default/stale', 1).set('foreign/k', 1);
  start();
  await untilStatus({ state: 'retrying', lastError: { code: 'CONNECTOR_FENCED' } });
  await resyncConnector(peer, 'c');
  await untilTarget({ 'default/a': 1, 'foreign/k': 1 });
});

test('waits at a peer that lacks a value which a repair has delivered', async () => {
  const stop = start();
  await untilStatus({ state: 'streaming' });
  await stop();
  await using otherPeer = await fixture.openWith(CONFIG);
  const session = otherPeer.session();
  await session.set('unseen', 1);
  const checkpoint = JSON.parse(target.checkpoint ?? '') as object;
  target.checkpoint = JSON.stringify({ ...checkpoint, session: session.sessionToken() });
  await peer.set('a', 1);
  start();
  await untilStatus({ state: 'waiting', lastError: { code: 'SESSION_BEHIND' } });
  expect(target.content).toEqual({});
  await resyncConnector(peer, 'c');
  await untilTarget({ 'default/a': 1 });
});

test('waits at a peer that is behind the cursor, and copies again only after the limit', async () => {
  await peer.set('a', 'new');
  const stop = start();
  await untilStatus({ state: 'streaming' });
  await stop();
  await using behind = await fixture.openWith(CONFIG);
  await behind.set('b', 'old');
  target.fence = { scope: '', token: 0 };
  const stopBehind = start({ retentionMs: 1000 }, 'behind', behind);
  await untilStatus({ state: 'waiting', lastError: { code: 'CURSOR_EXPIRED' } }, behind);
  expect(target.content).toEqual({ 'default/a': 'new' });
  await untilTarget({ 'default/b': 'old' });
  await stopBehind();
}, 60_000);

test('verify lists the differences, and the runner repairs them', async () => {
  await peer.setMany([
    ['a', 1],
    ['b', 2],
    ['c', 3],
  ]);
  start();
  await untilStatus({ state: 'streaming' });
  target.rows.set('default/b', 0);
  target.rows.set('default/z', 0);
  target.rows.delete('default/a');
  const definition = { from, to: target.createSink() };
  expect(await verifyConnector(peer, 'c', definition, { repair: true })).toEqual({
    checked: 3,
    differenceCount: 3,
    differences: [
      { ...from, key: 'a', kind: 'missing' },
      { ...from, key: 'b', kind: 'different' },
      { ...from, key: 'z', kind: 'extra' },
    ],
    isRepaired: true,
  });
  expect(target.content).toEqual({ 'default/a': 1, 'default/b': 2, 'default/c': 3 });
  for (let i = 0; i < 501; i++) target.rows.set(`default/extra${i}`, 0);
  expect(await verifyConnector(peer, 'c', definition, { repair: true })).toMatchObject({
    differenceCount: 501,
  });
  expect(target.rows.size).toBe(3);
});

test('an at-least-once sink gets the same id on a retry, and new ids between the markers of a new copy', async () => {
  await peer.set('a', 1);
  const events: (SinkRecord | CopyMarker)[] = [];
  const to = {
    mark(marker: CopyMarker) {
      events.push(marker);
      return Promise.resolve();
    },
    write({ records }: { records: readonly SinkRecord[] }) {
      events.push(...records);
      // The first record, which follows the first marker, fails.
      if (events.length === 2) return Promise.reject(new Error('down'));
      return Promise.resolve(undefined);
    },
  };
  start({ to });
  await untilStatus({ state: 'streaming' });
  await resyncConnector(peer, 'c');
  await eventually('the second copy ends', () => events.length >= 7);
  const names = events.map((event) => ('type' in event ? event.type : event.key));
  expect(names).toEqual(['copyStarted', 'a', 'a', 'copyFinished', 'copyStarted', 'a', 'copyFinished']);
  expect(events[1]?.id).toBe(events[2]?.id);
  const distinctIds = new Set(events.map(({ id }) => id));
  expect(distinctIds.size).toBe(6);
});

test('removes credentials from the status and the log', async () => {
  const open = (): never => {
    throw new Error('password s3c/ret refused for db://u:s3c%2Fret@host/x and db://v:other@host');
  };
  const to = { ...target.createSink(), url: 'db://u:s3c%2Fret@host/x', open };
  start({ to });
  await untilStatus({ state: 'retrying', successRate: 0 });
  const text = JSON.stringify([logs, await getConnector(peer, 'c')]);
  expect(text).toContain('password *** refused');
  expect(text).not.toMatch(/s3c|other/);
});

test('names an invalid definition and a missing module, and ends when the database closes', async () => {
  const to = { type: 'module', module: 'missing.mjs' } as const;
  await expect(runConnector(peer, 'c', { from: { bucket: 'connectors' }, to })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
  });
  const running = runConnector(peer, 'c', { from, to });
  await untilStatus({ state: 'retrying', lastError: { code: 'CONFIG_INVALID' } });
  await peer.close();
  await running;
});

test('finishes a copy while writes continue', async () => {
  await peer.set('hot', 1);
  // Each page of the feed causes a write, so no read of the feed is empty.
  start({
    transform: async (record) => {
      await peer.set('hot', 1);
      return record;
    },
  });
  await untilStatus({ state: 'streaming' });
});

test('a retry completes while many buckets start their copies', async () => {
  const buckets: Record<string, { policy: 'lww' }> = {};
  for (let i = 0; i < 40; i++) buckets[`b${i}`] = { policy: 'lww' };
  await using many = await fixture.openWith({ ...CONFIG, buckets });
  await many.set('k', 1, { bucket: 'b39' });
  await many.createBucket('connectors', { policy: 'leader' });
  await many.set('request/c/retry', true, { bucket: 'connectors' });
  start({ from: { bucket: 'b*' } }, 'one', many);
  await untilTarget({ 'b39/k': 1 });
});

test('runners at three peers share one state bucket, and a remote runner takes over', async () => {
  await using second = await fixture.openWith({ ...CONFIG, peers: [peer.port] });
  await using third = await fixture.openWith({ ...CONFIG, peers: [peer.port] });
  await Promise.all([second.whenReady(), third.whenReady()]);
  const stopAll = [peer, second, third].map((db) => start({}, 'embedded', db));
  await third.set('a', 1);
  await untilTarget({ 'default/a': 1 });
  await using client = await connect(second.url);
  const stopRemote = start({}, 'remote', client);
  await Promise.all(stopAll.map((stop) => stop()));
  await peer.delete('a');
  await peer.set('b', 2);
  await untilTarget({ 'default/b': 2 });
  await untilStatus({ state: 'streaming', runner: 'remote' });
  await stopRemote();
}, 60_000);

test('resumes from a checkpoint whose session token is damaged', async () => {
  const session = 'damaged';
  target.checkpoint = JSON.stringify({ prefix: '', positions: [], hasResynced: false, session });
  await peer.set('a', 1);
  start();
  await untilTarget({ 'default/a': 1 });
});

test('moves to the oldest state bucket if two were created, and keeps its target', async () => {
  await using otherPeer = await fixture.openWith(CONFIG);
  const { createdAt } = await otherPeer.createBucket('connectors', { policy: 'leader', voters: 1 });
  await eventually('the clock advances', () => Date.now() > (createdAt ?? 0) + 10);
  start();
  await untilStatus({ state: 'streaming' });
  const { scope } = target.fence;
  target.rows.set('default/deleted-meanwhile', 1);
  await peer.addPeer(otherPeer.url);
  await eventually('the runner takes over', () => target.fence.scope !== scope, { withinMs: 40_000 });
  await peer.set('a', 1);
  await untilTarget({ 'default/a': 1 });
}, 60_000);
