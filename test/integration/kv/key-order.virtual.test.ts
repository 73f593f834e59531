import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { TagIndex } from '../../../src/services/kv/tags/tag-index.ts';
import { BucketIndex } from '../../../src/storage/index/bucket-index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const KEYS = Array.from({ length: 30_000 }, (_, i) => `k${String(i).padStart(5, '0')}`);
/** One step of a build handles 1,024 keys. */
const STEPS_PER_BUILD = KEYS.length / 1_024;
let port: number;
const fixture = new PeerFixture();
afterEach(() => fixture.close());
function blockThread(ms: number): void {
  const until = performance.now() + ms;
  while (performance.now() < until);
}

const runStep = Reflect.get(BucketIndex.prototype, 'buildOrder');
/** Each unfinished step takes at least a millisecond, so that a build needs several slices on any machine. */
const buildOrder = jest.spyOn(BucketIndex.prototype, 'buildOrder').mockImplementation(function (
  this: BucketIndex,
) {
  const isComplete = runStep.call(this);
  if (!isComplete) blockThread(1);
  return isComplete;
});
let peer: Peer;

async function open(): Promise<void> {
  const buckets = { tags: { policy: 'set' }, locks: { policy: 'leader', voters: [port] } } as const;
  peer = await fixture.openWith({ port, dataDir: fixture.folder, buckets });
}

const waitForLeader = (): Promise<unknown> =>
  eventually('the peer is the leader', () => peer.set('a', 1, { bucket: 'locks' }));

async function fill(write: (keys: string[]) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < KEYS.length; i += 1_000) await write(KEYS.slice(i, i + 1_000));
}

const setKeys = (keys: string[]): Promise<unknown> => peer.setMany(keys.map((key) => [key, 1]));
/** Returns the number of build steps that have run on the index of the large bucket. */
const countSteps = (): number =>
  (buildOrder.mock.contexts as BucketIndex[]).filter(({ slots }) => slots.size > 1_000).length;

/** Runs `read`, and checks that the event loop ran between two steps of the build. */
async function expectSliced<T>(
  read: () => Promise<T>,
  count = countSteps,
  total = STEPS_PER_BUILD,
): Promise<T> {
  const seen = new Set<number>();
  const sample = (): void => {
    seen.add(count());
    immediate = setImmediate(sample);
  };
  let immediate = setImmediate(sample);
  const result = await read().finally(() => clearImmediate(immediate));
  const duringBuild = [...seen].filter((steps) => steps > 0 && steps < total);
  expect(duringBuild).not.toEqual([]);
  return result;
}

beforeEach(async () => {
  [port = 0] = await findFreePorts(1);
  buildOrder.mockClear();
  await open();
});

test('reads, writes, TTLs, watchers, locks and restarts do not build the key order', async () => {
  await fill(setKeys);
  await waitForLeader();
  await fill((keys) =>
    peer.setMany(
      keys.slice(0, 100).map((key) => [key, 1]),
      { bucket: 'locks' },
    ),
  );
  for (const run of ['first', 'second']) {
    const changes = peer.watch();
    const change = changes.next();
    await peer.set('a', 1, { ttlMs: 60_000, idempotencyKey: run, acks: 1 });
    await change;
    await changes.return();
    await peer.get('a');
    await peer.delete('a');
    await peer.setMany([]);
    await peer.locks.request('job', { bucket: 'locks' }, () => undefined);
    await peer.status();
    await peer.close();
    await open();
    await waitForLeader();
  }
  expect(countSteps()).toBe(0);
});

test('the first scan lets other work run, and sees the writes issued before it', async () => {
  await fill(setKeys);
  const [, keys] = await expectSliced(() => Promise.all([peer.set('z', 1), peer.keys().toArray()]));
  expect(keys).toEqual([...KEYS, 'z']);
});

test('the first invalidation by tag lets other work run, and builds only the tag index', async () => {
  await fill((keys) => peer.batch(keys.map((key) => ({ key, value: 1, tags: ['other'] }))));
  await peer.set('a', 1, { tags: ['t'] });
  using add = jest.spyOn(TagIndex.prototype, 'add');
  const countIndexed = (): number => add.mock.calls.length;
  expect(await expectSliced(() => peer.invalidate({ tag: 't' }), countIndexed, KEYS.length)).toBe(1);
  expect(countSteps()).toBe(0);
});

test('the first read of a set lets other work run, and precedes a later delete', async () => {
  await fill((setMembers) => peer.sadd('large', setMembers, { bucket: 'tags' }));
  const tags = peer.bucket('tags');
  await tags.sadd('small', 'x');
  const [setMembers] = await expectSliced(() => Promise.all([tags.get('small'), tags.delete('small')]));
  expect(setMembers).toEqual(['x']);
});

test('a snapshot hides writes made during the build, even if it is closed meanwhile', async () => {
  await fill(setKeys);
  const snapshot = await peer.snapshot();
  const first = await expectSliced(async () => {
    const read = snapshot.keys({ limit: 1 }).next();
    const written = peer.set('a', 1);
    snapshot.close();
    await written;
    return read;
  });
  expect(first.value).toBe(KEYS[0]);
});

test('closing the peer does not wait for an aborted scan, and stops the build', async () => {
  await fill(setKeys);
  const aborter = new AbortController();
  const scan = peer.keys({ signal: aborter.signal }).toArray();
  while (countSteps() === 0) await nextTurn();
  aborter.abort();
  await Promise.all([expect(scan).rejects.toMatchObject({ name: 'AbortError' }), peer.close()]);
  expect(countSteps()).toBeLessThan(STEPS_PER_BUILD);
});
