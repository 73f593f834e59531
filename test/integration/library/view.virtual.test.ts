import { afterEach, describe, expect, jest, test } from '@jest/globals';
import * as z from 'zod';
import { connect } from '../../../src/client/connect.ts';
import { type Database, type LiveView, openShared, type ViewOptions } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = { hits: { policy: 'counter' }, groups: { policy: 'set' } } as const;
const fixture = new PeerFixture({ buckets });
afterEach(() => fixture.close());

type AnyView = LiveView<unknown>;
const listKeys = (view: AnyView): string[] => view.getSnapshot().entries.map(({ key }) => key);
const waitForKeys = (view: AnyView, keys: string[]) =>
  eventuallyPasses('the view has the keys', () => expect(listKeys(view)).toEqual(keys));
const waitForStatus = (view: AnyView, status: string) =>
  eventuallyPasses(`the view is ${status}`, () => expect(view.getSnapshot()).toMatchObject({ status }));
const buildWrites = (count: number, value: string) =>
  Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value }));

/** Collects the result of `read` at each notification. */
function record<T>(view: AnyView, read: (view: AnyView) => T): T[] {
  const results: T[] = [];
  view.subscribe(() => void results.push(read(view)));
  return results;
}

async function openClient() {
  const peer = await fixture.openWith();
  const onWarning = jest.fn();
  const db = fixture.track(await connect(peer.url, { onWarning }));
  return { peer, db, onWarning };
}

const HANDLES: Record<string, () => Promise<Database>> = {
  embedded: () => fixture.openWith(),
  connect: async () => (await openClient()).db,
  session: async () => (await openClient()).db.session(),
  openShared: async () =>
    fixture.track(await openShared({ port: 0, dataDir: fixture.folder, buckets, log: { level: 'silent' } })),
};

describe.each(Object.entries(HANDLES))('%s', (_name, open) => {
  test('follows a prefix with stable snapshots, until the database closes', async () => {
    const db = await open();
    await db.setMany(Object.entries({ 'a:1': { list: [1] }, 'a:2': 2, other: 3 }));
    const view = db.view({ prefix: 'a:' });
    expect(view.getSnapshot()).toEqual({ entries: [], status: 'loading' });
    await view.ready;
    const first = view.getSnapshot();
    expect(view.getSnapshot()).toBe(first);
    expect(first.entries[0]).toEqual(await db.entry('a:1'));
    expect(Object.isFrozen(view.get('a:1'))).toBe(true);

    await db.delete('a:2');
    await db.set('a:3', new Uint8Array([1, 2]));
    await waitForKeys(view, ['a:1', 'a:3']);
    expect(view.get('a:3')).toEqual(await db.get('a:3'));
    expect(view.getSnapshot().entries[0]).toBe(first.entries[0]);
    expect(first.entries[1]?.key).toBe('a:2');

    await db.close();
    expect(view.getSnapshot().status).toBe('closed');
    expect(listKeys(view)).toEqual(['a:1', 'a:3']);
    await expect(db.view().ready).rejects.toMatchObject({ code: 'CLOSED' });
  });

  test('notifies once for a load, and never shows half a large batch', async () => {
    const db = await open();
    await db.batch(buildWrites(1000, 'old'));
    const view = db.view();
    const large = 'x'.repeat(2000);
    const counts = record(
      view,
      () => view.getSnapshot().entries.filter(({ value }) => value === large).length,
    );
    await view.ready;
    expect(counts).toEqual([0]);
    await db.batch(buildWrites(1000, large));
    await eventually('the batch arrives', () => counts.includes(1000));
    expect(new Set(counts)).toEqual(new Set([0, 1000]));
  });

  test('follows counters, and reports what it cannot follow', async () => {
    const db = await open();
    const hits = db.bucket('hits');
    await hits.incr('page', 2);
    const view = hits.view();
    await view.ready;
    await hits.incr('page', 3);
    await eventually('the view has the total', () => view.get('page') === 5);
    await expect(db.view({ bucket: 'groups' }).ready).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
    await expect(db.view({ bucket: 'absent' }).ready).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
    for (const options of [null, 'a:', { since: 'now' }, { maxBytes: 0 }, { signal: 1 }, { prefix: 1 }]) {
      await expect(db.view(options as ViewOptions).ready).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
  });
});

test('an early and a late client agree on the order', async () => {
  const { peer, db } = await openClient();
  const keys = ['B', 'a', '\uff5e', '😀'];
  const early = db.view();
  await early.ready;
  for (const key of keys.toReversed()) await peer.set(key, null);
  await waitForKeys(early, keys);
  await waitForKeys(fixture.track(await connect(peer.url)).view(), keys);
});

test('becomes ready under continuous writes', async () => {
  const { peer, db } = await openClient();
  await peer.batch(buildWrites(1000, 'first'));
  const view = db.view();
  while (view.getSnapshot().status === 'loading') {
    await peer.batch(buildWrites(100, 'next'));
    await new Promise(setImmediate);
  }
  expect(listKeys(view)).toHaveLength(1000);
});

test('removes expired and ephemeral keys', async () => {
  const { peer, db } = await openClient();
  await db.set('ephemeral', 1, { ephemeral: true });
  await db.set('expiring', 1);
  const view = peer.view();
  await waitForKeys(view, ['ephemeral', 'expiring']);
  await db.set('expiring', 1, { ttlMs: 20 });
  await db.close();
  await waitForKeys(view, []);
});

test('applies the schema of a bucket, and fails on a value that breaks it', async () => {
  const { db } = await openClient();
  await db.set('a', {});
  const view = db.bucket('default', { schema: z.object({ done: z.boolean().default(false) }) }).view();
  await view.ready;
  await db.set('a', 1);
  await waitForStatus(view, 'failed');
  expect(view.get('a')).toEqual({ done: false });
});

test('counts an overwritten key once, and fails with a warning at its limit', async () => {
  const { db, onWarning } = await openClient();
  const view = db.view({ maxBytes: 1000 });
  for (const value of [1, 2, 3]) {
    await db.set('a', value);
    await eventually('the value arrives', () => view.get('a') === value);
  }
  await db.set('b', 1);
  await waitForStatus(view, 'failed');
  expect(listKeys(view)).toEqual(['a']);
  expect(onWarning).toHaveBeenCalledWith(expect.objectContaining({ code: 'LIMIT_REACHED' }));
  await expect(db.view({ maxBytes: 1000 }).ready).rejects.toMatchObject({ code: 'LIMIT_REACHED' });
});

test('needs a grant for its prefix only', async () => {
  const peer = await fixture.open('secure', SECURE);
  await peer.set('ann/tea', 1);
  const { token } = await peer.createToken('ann', { grants: ['read default:ann/*'] });
  const db = fixture.track(await connect(peer.url.replace('https:', 'http:'), { token }));
  await waitForKeys(db.view({ prefix: 'ann/' }), ['ann/tea']);
  await expect(db.view({ prefix: 'bob/' }).ready).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

test('survives a listener that throws, and skips one that has just been removed', async () => {
  const { db, onWarning } = await openClient();
  const view = db.view();
  const removed = jest.fn();
  view.subscribe(() => {
    unsubscribe();
    throw new Error('faulty listener');
  });
  const unsubscribe = view.subscribe(removed);
  const statuses = record(view, () => view.getSnapshot().status);
  await view.ready;
  view.close();
  view.close();
  expect(statuses).toEqual(['live', 'closed']);
  expect(onWarning).toHaveBeenCalledTimes(2);
  expect(removed).not.toHaveBeenCalled();
});

test('closes when its signal is aborted', async () => {
  const peer = await fixture.openWith();
  const stop = new AbortController();
  const view = peer.view({ signal: stop.signal });
  stop.abort();
  await expect(view.ready).rejects.toMatchObject({ code: 'CLOSED' });
  await expect(peer.view({ signal: stop.signal }).ready).rejects.toMatchObject({ code: 'CLOSED' });
});

test('keeps its entries in an outage, and then shows the missed changes at once', async () => {
  const [port = 0] = await findFreePorts(1);
  const peer = await fixture.open('one', { port });
  await peer.setMany(Object.entries({ gone: 1, kept: 1 }));
  const db = fixture.track(await connect(peer.url, { failFast: true }));
  const view = db.view();
  await view.ready;
  const shown = record(view, () => `${view.getSnapshot().status} ${listKeys(view).join()}`);
  await peer.close();
  await waitForStatus(view, 'stale');
  const late = db.view();

  const unreachable = await fixture.open('one');
  await unreachable.delete('gone');
  await unreachable.set('new', 1);
  await unreachable.close();
  expect(late.getSnapshot().status).toBe('loading');
  await fixture.open('one', { port });
  await waitForStatus(view, 'live');
  expect([...new Set(shown)]).toEqual(['stale gone,kept', 'live kept,new']);
  await waitForKeys(late, ['kept', 'new']);
});
