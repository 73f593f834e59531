import { describe, expect, jest, test } from '@jest/globals';
import * as z from 'zod';
import type { Database, GetOrSetOptions } from '../../../src/index.ts';

/** Calls `getOrSet`, and waits until its loader runs. The loader returns when the test calls `finish`. */
async function startLoad(db: Database, key: string, options?: GetOrSetOptions) {
  let finish: (value: string) => void = () => undefined;
  const value = new Promise<string>((resolve) => (finish = resolve));
  let onStart: (signal: AbortSignal) => void = () => undefined;
  const started = new Promise<AbortSignal>((resolve) => (onStart = resolve));
  const load = ({ signal }: { signal: AbortSignal }): Promise<string> => {
    onStart(signal);
    return value;
  };
  const result = db.getOrSet(key, load, options);
  return { result, finish, signal: await started };
}

const DELETES: [name: string, run: (db: Database, key: string, bucket: string) => Promise<unknown>][] = [
  ['delete', (db, key, bucket) => db.session(db.sessionToken()).bucket(bucket).delete(key)],
  ['batch', (db, key, bucket) => db.batch([{ key, deleted: true }], { bucket })],
  ['clear', (db, prefix, bucket) => db.clear({ prefix, bucket })],
  ['invalidate by tag', (db, tag, bucket) => db.invalidate({ tag, bucket })],
  ['invalidate by pattern', (db, key, bucket) => db.invalidate({ pattern: `${key}*`, bucket })],
];

/**
 * @param getDatabase returns the database under test
 * @param connectOther connects another database to the same peer
 */
export function describeGetOrSet(getDatabase: () => Database, connectOther: () => Promise<Database>): void {
  describe('getOrSet', () => {
    test('loads once for concurrent callers, and stores the TTL and the tags', async () => {
      const db = getDatabase();
      const load = jest.fn(() => ({ at: new Date(0) }));
      const options = { ttlMs: 600_000, tags: ['a'] };
      const results = await Promise.all([
        ...Array.from({ length: 20 }, () => db.getOrSet('shared', load, options)),
        db.session(db.sessionToken()).getOrSet('shared', load, options),
        db.bucket<object>('default').getOrSet('shared', load, options),
      ]);
      results.push(await db.getOrSet('shared', load));
      expect(results).toEqual(results.map(() => ({ at: '1970-01-01T00:00:00.000Z' })));
      expect(load.mock.calls.length).toBe(1);
      // Each caller gets its own copy.
      expect(new Set(results).size).toBe(results.length);
      expect(await db.entry('shared')).toMatchObject({ tags: ['a'], expiresAt: expect.any(Number) });
      expect(await db.getOrSet('shared', () => 2, { bucket: 'users' })).toBe(2);
    });

    test('stores null, but neither undefined nor an error', async () => {
      const db = getDatabase();
      const error = new RangeError('the source is down');
      await expect(db.getOrSet('empty', () => Promise.reject(error))).rejects.toBe(error);
      expect(await db.getOrSet<unknown>('empty', () => undefined)).toBeUndefined();
      expect(await db.getOrSet('empty', () => null)).toBeNull();
      expect(await db.getOrSet('empty', () => 1)).toBeNull();
    });

    test('applies the schema of the bucket', async () => {
      const schema = z.object({ age: z.number().default(1) }).refine(() => Promise.resolve(true));
      const users = getDatabase().bucket('users', { schema });
      const invalid = users.getOrSet('typed', () => ({ age: 'old' as never }));
      await expect(invalid).rejects.toMatchObject({ code: 'VALUE_INVALID' });
      const user = await users.getOrSet('typed', () => ({}));
      expect(user.age).toBe(1);
    });

    test('continues a load until its last waiter aborts', async () => {
      const db = getDatabase();
      const first = new AbortController();
      const second = new AbortController();
      const { result, signal, finish } = await startLoad(db, 'waited', { signal: first.signal });
      const joined = db.getOrSet('waited', () => 'unused', { signal: second.signal });
      // These reads finish after the read of the second caller.
      for (let i = 0; i < 3; i++) await db.has('waited');
      first.abort(new RangeError('first'));
      await expect(result).rejects.toThrow('first');
      expect(signal.aborted).toBe(false);
      second.abort(new RangeError('second'));
      await expect(joined).rejects.toThrow('second');
      expect(signal.aborted).toBe(true);
      finish('abandoned');
      expect(await db.getOrSet('waited', () => 'new')).toBe('new');
    });

    test.each(DELETES)('does not store a result after a %s of its key', async (name, remove) => {
      const db = getDatabase();
      const key = `loaded, ${name}`;
      const otherKey = `kept, ${name}`;
      const stale = await startLoad(db, key, { tags: [key] });
      const unrelated = await startLoad(db, otherKey, { tags: [otherKey] });
      await remove(db, key, 'default');
      const fresh = await startLoad(db, key);
      for (const load of [stale, unrelated]) load.finish('old');
      expect(await stale.result).toBe('old');
      expect(await unrelated.result).toBe('old');
      expect(await db.getMany([key, otherKey])).toEqual([undefined, 'old']);
      fresh.finish('new');
      expect(await fresh.result).toBe('new');
      expect(await db.get(key)).toBe('new');
    });

    describe.each(['default', 'locks'])('in the bucket %s', (bucket) => {
      test.each(DELETES)('does not store a result after a %s by another client', async (name, remove) => {
        const db = getDatabase();
        const key = `deleted elsewhere, ${name}`;
        const options = { bucket, tags: [key] };
        const stale = await startLoad(db, key, options);
        expect(await db.has(key, { bucket })).toBe(false);
        const otherClient = await connectOther();
        await remove(otherClient, key, bucket).finally(() => otherClient.close());
        stale.finish('old');
        expect(await stale.result).toBe('old');
        expect(await db.getOrSet(key, () => 'new', options)).toBe('new');
        expect(await db.entry(key, { bucket })).toMatchObject({ value: 'new', tags: [key] });
      });

      test.each(DELETES)(
        'loads again for callers that follow a %s by another client',
        async (name, remove) => {
          const db = getDatabase();
          const key = `joined late, ${name}`;
          const options = { bucket, tags: [key] };
          const stale = await startLoad(db, key, options);
          const otherClient = await connectOther();
          await remove(otherClient, key, bucket).finally(() => otherClient.close());
          const load = jest.fn(() => 'new');
          const late = [db.getOrSet(key, load, options), db.getOrSet(key, load, options)];
          // This read finishes after the reads of the late callers.
          await db.get(key, { bucket });
          stale.finish('old');
          expect(await Promise.all(late)).toEqual(['new', 'new']);
          expect(load).toHaveBeenCalledTimes(1);
        },
      );

      test('stores the first of two overlapping loads', async () => {
        const db = getDatabase();
        const otherClient = await connectOther();
        const first = await startLoad(db, 'overlapping', { bucket });
        const second = await startLoad(otherClient, 'overlapping', { bucket });
        first.finish('first');
        await first.result;
        second.finish('second');
        const secondResult = await second.result.finally(() => otherClient.close());
        expect(secondResult).toBe('first');
      });
    });

    test('keeps and returns a value that another client has written during the load', async () => {
      const db = getDatabase();
      const { result, finish } = await startLoad(db, 'raced');
      const otherClient = await connectOther();
      await otherClient.set('raced', 'new').finally(() => otherClient.close());
      finish('old');
      expect(await result).toBe('new');
      expect(await db.get('raced')).toBe('new');
    });

    test('loads once across clients under a lock, also for a long key', async () => {
      const db = getDatabase();
      const otherClient = await connectOther();
      const load = jest.fn(() => 'once');
      const options = { bucket: 'locks', lockBucket: 'locks' };
      const calls = [db, otherClient].map((client) => client.getOrSet('k'.repeat(100), load, options));
      const results = await Promise.all(calls).finally(() => otherClient.close());
      expect(results).toEqual(['once', 'once']);
      expect(load).toHaveBeenCalledTimes(1);
    });
  });
}
