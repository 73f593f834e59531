import { describe, expect, test } from '@jest/globals';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';

const waitUntilAfter = (time = 0): Promise<unknown> =>
  eventually('the clock has moved', () => Date.now() > time + 1);

export function describeWrittenAt(getDb: () => Database): void {
  describe('writtenAt', () => {
    test('is the time of the write in every read, and survives a renewal', async () => {
      const db = getDb();
      const prefix = 'dated';
      const view = db.view({ prefix });
      await view.ready;
      await using changes = db.changes({ prefix });
      await changes.next();
      const before = Date.now();
      await db.set(prefix, 1, { ttlMs: 60_000 });
      const { writtenAt } = (await db.entry(prefix)) ?? {};
      expect(writtenAt).toBeGreaterThanOrEqual(before);
      expect(writtenAt).toBeLessThanOrEqual(Date.now());
      expect((await changes.next()).value).toMatchObject({ writtenAt });

      await waitUntilAfter(writtenAt);
      const { version } = await db.touch(prefix, { ttlMs: 90_000 });
      expect(await db.entry(prefix)).toMatchObject({ version, writtenAt });
      expect(await db.entries({ prefix }).toArray()).toMatchObject([{ writtenAt }]);
      expect((await changes.next()).value).toMatchObject({ version, writtenAt });
      await eventually('the view has the renewal', () => view.getSnapshot().entries[0]?.version === version);
      expect(view.getSnapshot().entries).toMatchObject([{ writtenAt }]);
      view.close();

      await db.set(prefix, 2);
      expect((await db.entry(prefix))?.writtenAt).toBeGreaterThan(writtenAt ?? Infinity);
      await db.delete(prefix);
    });

    test('is set for counters, sets and siblings', async () => {
      const db = getDb();
      const before = Date.now();
      await db.incr('dated', 1, { bucket: 'hits' });
      await db.sadd('dated', 'a', { bucket: 'tags' });
      await db.set('dated', 1, { bucket: 'carts' });
      const { values } = await db.siblings('dated', { bucket: 'carts' });
      expect(values[0]?.writtenAt).toBeGreaterThanOrEqual(before);
      for (const bucket of ['hits', 'tags', 'carts']) {
        expect((await db.entry('dated', { bucket }))?.writtenAt).toBeGreaterThanOrEqual(before);
        await db.delete('dated', { bucket });
      }
    });

    test('is set in a leader bucket, by each kind of write except a renewal', async () => {
      const db = getDb();
      const bucket = db.bucket('locks');
      const readTime = async (): Promise<number> => (await bucket.entry('dated'))?.writtenAt ?? NaN;
      const writes = [
        () => bucket.set('dated', 1),
        () => bucket.incr('dated'),
        () => db.atomic().set('dated', 5, { bucket: 'locks' }).commit(),
      ];
      for (const write of writes) {
        const before = Date.now();
        await write();
        const writtenAt = await readTime();
        expect(writtenAt).toBeGreaterThanOrEqual(before);
        expect(writtenAt).toBeLessThanOrEqual(Date.now());
        await waitUntilAfter(writtenAt);
        await bucket.touch('dated', { ttlMs: 60_000 });
        expect(await readTime()).toBe(writtenAt);
      }
      await bucket.delete('dated');
    });
  });
}
