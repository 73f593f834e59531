import { describe, expect, test } from '@jest/globals';
import type { Database } from '../../../src/index.ts';

export function describeFlowControl(getDb: () => Database): void {
  describe.each(['default', 'carts', 'locks'])('unawaited calls in the bucket %s', (name) => {
    test('take effect in their order', async () => {
      const bucket = getDb().bucket(name);
      const key = 'order/a';
      const reads = [];
      const writes = [];
      for (const value of [1, 2, 3]) {
        writes.push(bucket.set(key, 0), bucket.set(key, value));
        reads.push(bucket.get(key), bucket.getMany([key]));
        writes.push(bucket.delete(key));
        reads.push(bucket.has(key));
      }
      await Promise.all(writes);
      expect(await Promise.all(reads)).toEqual([1, [1], false, 2, [2], false, 3, [3], false]);
    });

    test('keep their order around a clear', async () => {
      const bucket = getDb().bucket(name);
      const [, , , cleared] = await Promise.all([
        bucket.set('order/before', 1),
        bucket.clear({ prefix: 'order/' }),
        bucket.set('order/after', 2),
        bucket.get('order/before'),
      ]);
      expect(cleared).toBeUndefined();
      expect(await bucket.get('order/after')).toBe(2);
      await bucket.delete('order/after');
    });
  });

  test('a call that waits keeps the arguments that it was made with', async () => {
    const db = getDb();
    const tags = ['first'];
    const change = { key: 'waiting/b', value: 1, tags };
    const calls = [db.clear({ prefix: 'waiting/' }), db.set('waiting/a', 1, { tags }), db.batch([change])];
    tags[0] = 'second';
    change.key = 'waiting/c';
    await Promise.all(calls);
    expect(await db.entry('waiting/a')).toMatchObject({ tags: ['first'] });
    expect(await db.entry('waiting/b')).toMatchObject({ tags: ['first'] });
    await db.clear({ prefix: 'waiting/' });
  });

  test('a subscription reports its start, or why it cannot start', async () => {
    const subscription = getDb().subscribe('news');
    await expect(subscription.ready).resolves.toBeUndefined();
    await subscription.return();
    await expect(getDb().subscribe('').ready).rejects.toMatchObject({ code: 'KEY_INVALID' });
  });
}
