import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { AsyncStream, Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  const buckets = { tags: { policy: 'set' }, visits: { policy: 'counter' } } as const;
  peer = await fixture.openWith({ storage: 'memory', buckets });
  await peer.setMany(Array.from({ length: 1000 }, (_, i) => [`row${i}`, i] as const));
  await peer.set('row', 0);
  await peer.sadd('article', ['a', 'b'], { bucket: 'tags' });
});
afterAll(() => fixture.close());

type Call = (signal: AbortSignal) => Promise<unknown>;
const CALLS: readonly [string, Call][] = [
  ['get', (signal) => peer.get('k', { signal })],
  ['getMany', (signal) => peer.getMany(['k', 'l'], { signal })],
  ['set', (signal) => peer.set('given-up', 1, { signal })],
  ['batch', (signal) => peer.batch([{ key: 'k', deleted: true }], { signal })],
  ['clear', (signal) => peer.clear({ prefix: 'none', signal })],
  ['incr', (signal) => peer.incr('k', 1, { bucket: 'visits', signal })],
  ['addPeer', (signal) => peer.addPeer('localhost:1', { signal })],
  ['checkSync', (signal) => peer.checkSync({ signal })],
  ['verify', (signal) => peer.verify({ signal })],
];

describe('an AbortSignal', () => {
  test.each(CALLS)('rejects a pending %s with its reason', async (_name, call) => {
    const controller = new AbortController();
    const waiting = call(controller.signal);
    controller.abort();
    await expect(waiting).rejects.toBe(controller.signal.reason);
    await expect(waiting).rejects.toMatchObject({ name: 'AbortError' });
  });

  test('does not undo a write, and prevents a write if it is already aborted', async () => {
    const signal = AbortSignal.abort(new Error('no time'));
    await expect(peer.set('never', 1, { signal })).rejects.toThrow('no time');
    // `given-up` is the key of the pending `set` that an earlier test has aborted.
    expect(await peer.getMany(['given-up', 'never'])).toEqual([1, undefined]);
  });

  test('of the wrong type is rejected, also by iterators', async () => {
    const wrong = { signal: 'x' as never };
    await expect(peer.set('k', 1, wrong)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    await expect(peer.watch(wrong).next()).rejects.toThrow(/"signal" must be an AbortSignal, not a string/);
    await expect(peer.keys(wrong).next()).rejects.toThrow(/"signal" must be an AbortSignal, not a string/);
  });

  test('can be shared by many calls without a listener leak warning', async () => {
    const warnings: string[] = [];
    const onWarning = ({ message }: Error): void => void warnings.push(message);
    process.on('warning', onWarning);
    const { signal } = new AbortController();
    const writes = Array.from({ length: 50 }, (_, i) => peer.set(`many${i}`, i, { signal }));
    await Promise.all(writes);
    await new Promise(setImmediate);
    process.off('warning', onWarning);
    expect(warnings).toEqual([]);
  });
});

type Open = (options: { signal?: AbortSignal }) => AsyncStream<unknown>;
const LOOPS: readonly [string, Open][] = [
  ['keys', (options) => peer.keys(options)],
  ['entries', (options) => peer.entries({ prefix: 'row', ...options })],
  ['smembers', (options) => peer.smembers('article', { bucket: 'tags', ...options })],
  ['changes', (options) => peer.changes({ since: 'start', ...options })],
  ['watch', (options) => peer.watch(options)],
];

describe.each(LOOPS)('iterating over %s', (name, open) => {
  test('throws the abort reason, between items and while waiting', async () => {
    const controller = new AbortController();
    const reason = new Error('enough');
    const seen: unknown[] = [];
    const read = async (): Promise<void> => {
      for await (const item of open({ signal: controller.signal })) {
        seen.push(item);
        controller.abort(reason);
      }
    };
    const reading = read();
    if (name === 'watch') controller.abort(reason);
    await expect(reading).rejects.toBe(reason);
    expect(seen).toHaveLength(name === 'watch' ? 0 : 1);
  });

  test('ends on asyncDispose', async () => {
    const items = open({});
    // A watch has no item until a key changes.
    if (name !== 'watch') {
      const first = await items.next();
      expect(first.done).not.toBe(true);
    }
    await items[Symbol.asyncDispose]();
    expect(await items.next()).toEqual({ done: true, value: undefined });
  });
});

test('asyncDispose closes a peer', async () => {
  const other = await fixture.openWith();
  await other[Symbol.asyncDispose]();
  await expect(other.get('k')).rejects.toMatchObject({ code: 'CLOSED' });
});
