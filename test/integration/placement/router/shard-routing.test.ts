import { expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import type { Reply } from '../../../../src/contract/operation.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { Caller } from '../../../../src/services/define-operation.ts';
import { findShard } from '../../../../src/model/base/find-shard.ts';
import { gather, mergePages } from '../../../../src/services/placement/route-call.ts';

test('the shard of a key never changes, because stored data depends on it', () => {
  const shards = { a: 179, 'order:1': 175, 'é😀': 240, '{user7}/cart': 147, 'x{}{a}': 40 };
  for (const [key, shard] of Object.entries(shards)) expect(findShard(key, 256)).toBe(shard);
});

test('keys with one hash tag share a shard, and other keys spread evenly', () => {
  const taggedShards = ['user7', '{user7}/cart', 'a{user7}{b}'].map((key) => findShard(key, 256));
  expect(new Set(taggedShards).size).toBe(1);
  const counts = Array<number>(16).fill(0);
  for (let i = 0; i < 16_000; i++) {
    const shard = findShard(`key:${i}`, 16);
    counts[shard] = (counts[shard] ?? 0) + 1;
  }
  expect(counts.filter((count) => Math.abs(count - 1000) > 120)).toEqual([]);
});

test('merged pages return every key once and in order, whatever the size of each page', async () => {
  const keyLists = fc.uniqueArray(fc.string({ minLength: 1 }), { maxLength: 40 });
  const size = fc.integer({ min: 1, max: 6 });
  const property = fc.property(keyLists, size, size, fc.boolean(), (keys, limit, shardLimit, reverse) => {
    const sorted = keys.toSorted();
    if (reverse) sorted.reverse();
    const readShard = (shard: number, after: string | undefined): Reply<string[]> => {
      const start = after === undefined ? 0 : sorted.indexOf(after) + 1;
      const rest = sorted.slice(start);
      const own = rest.filter((key) => findShard(key, 3) === shard);
      const value = own.slice(0, shardLimit);
      return own.length > shardLimit ? { value, after: value.at(-1) ?? '' } : { value };
    };
    const found: unknown[] = [];
    let after: string | undefined;
    do {
      const shardPages = [0, 1, 2].map((shard) => readShard(shard, after));
      const page = mergePages(shardPages, limit, Infinity, reverse);
      expect((page.value as unknown[]).length).toBeLessThanOrEqual(limit);
      found.push(...(page.value as unknown[]));
      after = page.after;
    } while (after !== undefined);
    expect(found).toEqual(sorted);
  });
  await fc.assert(property, { numRuns: 50 });
});

test('a read that finds the link of its shard congested is repeated, but a write is not', async () => {
  const run = (access: 'read' | 'write'): Promise<unknown> => {
    const errors = [new RumeurError('OVERLOADED', 'congested')];
    const congested = (): Reply => {
      const error = errors.shift();
      if (error) throw error;
      return { value: 1 };
    };
    const caller = { services: { sessions: { merge: () => ({}) } } } as unknown as Caller<'sessions'>;
    return gather(caller, {}, access, [congested, () => ({ value: 2 })]);
  };
  expect(await run('read')).toEqual({ replies: [{ value: 1 }, { value: 2 }], sessionField: {} });
  await expect(run('write')).rejects.toMatchObject({ code: 'OVERLOADED' });
});
