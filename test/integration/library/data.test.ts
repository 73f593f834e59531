import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Peer, ScanOptions } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  const buckets = {
    tags: { policy: 'set' },
    orders: { policy: 'fww' },
    carts: { policy: 'siblings' },
  } as const;
  peer = await fixture.openWith({ storage: 'memory', buckets });
});
afterAll(() => fixture.close());

test.each([
  ['set', 'once', 'retry-1'],
  ['set', 'waitFor', 1],
  ['set', 'ifDot', null],
  ['get', 'at', 'leader'],
] as const)('%s rejects the removed option %s as unknown', async (method, name, value) => {
  const options: object = { [name]: value };
  const call = method === 'set' ? peer.set('k', 1, options) : peer.get('k', options);
  await expect(call).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
    message: expect.stringMatching(new RegExp(`option .${name}.`)),
  });
});

describe('conditional writes', () => {
  test('succeed only with the current version', async () => {
    const { version } = await peer.set('stock', 5);
    expect(await peer.entry('stock')).toMatchObject({ key: 'stock', value: 5, version });
    const next = await peer.set('stock', 4, { ifVersion: version });
    await expect(peer.set('stock', 3, { ifVersion: version })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    await expect(peer.delete('stock', { ifVersion: version })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    expect(await peer.get('stock')).toBe(4);
    expect(await peer.delete('stock', { ifVersion: next.version })).toMatchObject({ found: true });
  });

  test('can require that the key is absent or present', async () => {
    await expect(peer.set('seat', 'Ada', { ifVersion: '*' })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    await peer.set('seat', 'Ada', { ifVersion: null });
    await expect(peer.set('seat', 'Bob', { ifVersion: null })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    await peer.set('seat', 'Eve', { ifVersion: '*' });
    await peer.delete('seat');
    await peer.set('seat', 'Bob', { ifVersion: null });
    expect(await peer.get('seat')).toBe('Bob');
  });

  test('let exactly one writer succeed when several pass the same version', async () => {
    const { version } = await peer.set('race', 0);
    const results = await Promise.allSettled(
      [1, 2, 3].map((n) => peer.set('race', n, { ifVersion: version })),
    );
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected', 'rejected']);
  });

  test('reject an invalid version and an unsupported policy', async () => {
    await expect(peer.set('k', 1, { ifVersion: 'what' })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    await expect(peer.delete('k', { bucket: 'tags', ifVersion: null })).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
  });
});

test('batch applies sets and deletes atomically', async () => {
  await peer.set('old', 1);
  const results = await peer.batch([
    { key: 'new', value: { n: 1 } },
    { key: 'old', deleted: true },
    { key: 'none', deleted: true },
  ]);
  expect(results.map(({ found }) => found)).toEqual([false, true, false]);
  expect(await peer.getMany(['new', 'old', 'none'])).toEqual([{ n: 1 }, undefined, undefined]);
  expect(await peer.has('new')).toBe(true);
  expect(await peer.has('old')).toBe(false);
  const refused = peer.batch([
    { key: 'new', deleted: true },
    { key: 'other', value: 1, ifVersion: '*' },
  ]);
  await expect(refused).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' });
  expect(await peer.has('new')).toBe(true);
  const wrong = [{ key: 'a' }, { key: 'a', value: 1, deleted: true }, { key: 'a', valeu: 1 }, 'a', null];
  for (const change of wrong) {
    await expect(peer.batch([change as never])).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
      message: expect.stringMatching(/^change 0 .*nothing was written$/),
    });
  }
});

describe('ranges', () => {
  const ranges: [ScanOptions, string][] = [
    [{ prefix: 'r/' }, 'r/0 r/1 r/2 r/3 r/4'],
    [{ from: 'r/1', to: 'r/3' }, 'r/1 r/2'],
    [{ prefix: 'r/', reverse: true }, 'r/4 r/3 r/2 r/1 r/0'],
    [{ prefix: 'r/', reverse: true, limit: 2 }, 'r/4 r/3'],
    [{ prefix: 'r/', reverse: true, after: 'r/3' }, 'r/2 r/1 r/0'],
    [{ prefix: 'r/', after: 'r/3' }, 'r/4'],
    [{ from: 'r/2', to: 'r/4', reverse: true }, 'r/3 r/2'],
    [{ from: 'r/4', to: 'r/1' }, ''],
  ];
  test.each(['default', 'tags'])('select keys in bucket %s', async (bucket) => {
    for (const n of [3, 1, 4, 0, 2]) {
      if (bucket === 'tags') await peer.sadd(`r/${n}`, ['x', 'y'], { bucket });
      else await peer.set(`r/${n}`, n);
    }
    for (const [range, keys] of ranges) {
      const listed = await Array.fromAsync(peer.keys({ ...range, bucket }));
      expect({ range, keys: listed.join(' ') }).toEqual({ range, keys });
    }
  });

  test('can be cleared, which returns the number of deleted keys', async () => {
    const changes = Array.from({ length: 1000 }, (_, i) => ({ key: `clear/${i}`, value: i }));
    await peer.batch(changes);
    await peer.batch(changes.map(({ key, value }) => ({ key: `${key}/more`, value })));
    await peer.set('clearly', 'another');
    // Of the numbers below 1,000, 111 start with a 5. Each number has two keys.
    expect(await peer.clear({ prefix: 'clear/', from: 'clear/5', to: 'clear/6' })).toBe(222);
    expect(await peer.clear({ prefix: 'clear/' })).toBe(2000 - 222);
    expect(await peer.clear({ prefix: 'clear/' })).toBe(0);
    expect(await Array.fromAsync(peer.keys({ prefix: 'clear' }))).toEqual(['clearly']);
    expect(await peer.clear({ bucket: 'tags', prefix: 'r' })).toBe(5);
    await peer.set('o', 1, { bucket: 'orders' });
    await expect(peer.clear({ bucket: 'orders', all: true })).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
  });

  test('are rejected when invalid', async () => {
    for (const span of [{}, { prefix: undefined }]) {
      await expect(peer.clear(span)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
    for (const range of [{ limit: 0 }, { limit: 1.5 }, { reverse: 'yes' }, { form: 'a' }, { from: 7 }]) {
      await expect(Array.fromAsync(peer.keys(range as never))).rejects.toMatchObject({
        code: 'ARGUMENT_INVALID',
      });
    }
  });
});
