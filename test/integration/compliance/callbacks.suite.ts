import { describe, expect, test } from '@jest/globals';
import type { Database } from '../../../src/index.ts';

type Methods = Record<string, (...args: unknown[]) => unknown>;

const callback = (): void => undefined;
const STREAMS = ['subscribe', 'watch', 'changes', 'keys', 'entries', 'smembers'];

/** Returns the error of a call, whether the method throws or rejects. */
async function findError(target: object, name: string, args: unknown[]): Promise<unknown> {
  try {
    await (target as Methods)[name]?.(...args);
    return undefined;
  } catch (error) {
    return error;
  }
}

export function describeCallbacks(getDb: () => Database): void {
  describe('a callback', () => {
    test.each([
      ['the database', (db: Database): object => db],
      ['a bucket', (db: Database): object => db.bucket('users')],
      ['a session', (db: Database): object => db.session()],
      ['the locks', (db: Database): object => db.locks],
    ])('is refused as the last argument of every method of %s', async (_what, select) => {
      const target = select(getDb());
      const names = Object.keys(target).filter((name) => typeof (target as Methods)[name] === 'function');
      for (const name of names) {
        expect(await findError(target, name, ['key', 1, {}, callback])).toMatchObject({
          code: 'ARGUMENT_INVALID',
          message: expect.stringContaining(`${name} does not take this callback`),
        });
      }
    });

    test.each(STREAMS)('makes %s throw at once, with the loop to write', (name) => {
      const method = (getDb() as unknown as Methods)[name];
      expect(() => method?.('orders', callback)).toThrow('for await');
      expect(() => method?.(callback)).toThrow('for await');
      expect(() => method?.({ onMessage: callback })).toThrow('for await');
    });

    test('makes view throw, and name subscribe', () => {
      expect(() => getDb().view(callback as never)).toThrow('.subscribe(listener)');
    });

    test('in place of the options rejects a write, which then has no effect', async () => {
      const db = getDb();
      await expect(db.set('refused', 1, callback as never)).rejects.toThrow('await set(');
      const commit = db
        .atomic()
        .set('refused', 1, { bucket: 'locks' })
        .commit(callback as never);
      await expect(commit).rejects.toThrow('await commit(');
      expect(await db.has('refused')).toBe(false);
    });

    test('as a value is still an invalid value', async () => {
      await expect(getDb().set('key', callback as never)).rejects.toMatchObject({ code: 'VALUE_INVALID' });
    });
  });
}
