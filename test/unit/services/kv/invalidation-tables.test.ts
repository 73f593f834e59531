import { describe, expect, test } from '@jest/globals';
import {
  InvalidationRules,
  MAX_RULE_BYTES,
  MAX_RULE_HISTORY_BYTES,
  RULE_LIFETIME_MS,
} from '../../../../src/services/kv/tags/invalidation-rules.ts';
import { type BucketName, DEFAULT_BUCKET } from '../../../../src/model/base/ids.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';

const NOW = createStamp(1000);

/** Adopts rules until one does not fit. */
function flood(rules: InvalidationRules, bucket: BucketName): void {
  for (let i = 0; i < 100_000; i++) {
    if (!rules.adopt({ caller: `c${i}`, bucket, filter: { pattern: 'a*b' }, before: NOW })) return;
  }
  throw new Error('the rules have no limit');
}

describe('after a flood of rules from other peers', () => {
  const rule = { caller: 'honest', bucket: DEFAULT_BUCKET, filter: { pattern: 'x*y' }, before: NOW };

  test('another bucket still has room', () => {
    const rules = new InvalidationRules(() => 0);
    flood(rules, 'shop' as BucketName);
    expect(rules.adopt(rule)).toBe(true);
  });

  test('a rule without room still ends a lease', () => {
    const rules = new InvalidationRules(() => 0);
    flood(rules, DEFAULT_BUCKET);
    expect(rules.adopt(rule)).toBe(false);
    expect(rules.mayHaveApplied(DEFAULT_BUCKET, 'x-y', [], createStamp(1))).toBe(true);
    expect(rules.mayHaveApplied(DEFAULT_BUCKET, 'other', [], createStamp(1))).toBe(false);
  });

  test('a forgotten rule ends the older leases of its bucket only', () => {
    let now = 0;
    const rules = new InvalidationRules(() => now);
    rules.adopt(rule);
    flood(rules, DEFAULT_BUCKET);
    now = RULE_LIFETIME_MS;
    expect(rules.mayHaveApplied(DEFAULT_BUCKET, 'x-y', [], createStamp(1))).toBe(true);
    expect(rules.mayHaveApplied(DEFAULT_BUCKET, 'x-y', [], NOW)).toBe(false);
    expect(rules.mayHaveApplied('shop' as BucketName, 'x-y', [], createStamp(1))).toBe(false);
    expect(rules.historyBytes).toBeLessThanOrEqual(MAX_RULE_HISTORY_BYTES);
  });
});

describe('invalidation rules', () => {
  function fill(rules: InvalidationRules, caller: string): number {
    for (let count = 0; count < 100_000; count++) {
      try {
        rules.add(caller, DEFAULT_BUCKET, { pattern: `u/*${count}` }, NOW);
      } catch (error) {
        expect(error).toMatchObject({ code: 'RATE_LIMITED' });
        return count;
      }
    }
    throw new Error('the rules have no limit');
  }

  test('apply for a minute to matching versions that are older than the invalidation', () => {
    let now = 0;
    const rules = new InvalidationRules(() => now);
    rules.add('', DEFAULT_BUCKET, { tag: 'user:7' }, NOW);
    const applies = (tag: string, ms: number): boolean =>
      rules.appliesTo(DEFAULT_BUCKET, 'user:7', [tag], createStamp(ms));
    expect(applies('user:7', 999)).toBe(true);
    expect(applies('user:7', 1000)).toBe(false);
    expect(applies('user:70', 999)).toBe(false);
    now = RULE_LIFETIME_MS;
    expect(applies('user:7', 999)).toBe(false);
    expect(rules.bytes).toBe(0);
  });

  test('reject a caller that has used up its quota, and keep capacity for other callers', () => {
    const rules = new InvalidationRules(() => 0);
    rules.add('shop', DEFAULT_BUCKET, { tag: 'first' }, NOW);
    expect(fill(rules, 'guest')).toBeGreaterThan(1000);
    expect(rules.bytes).toBeLessThan(0.51 * MAX_RULE_BYTES);
    expect(fill(rules, 'shop')).toBeGreaterThan(500);
    expect(rules.appliesTo(DEFAULT_BUCKET, 'key', ['first'], createStamp(1))).toBe(true);
  });

  test('of other peers leave room for local callers, whichever callers they name', () => {
    const rules = new InvalidationRules(() => 0);
    for (const bucket of ['a', 'b', 'c', 'd', 'e']) flood(rules, bucket as BucketName);
    expect(fill(rules, 'c0')).toBeGreaterThan(100);
  });

  test('can be reserved, and apply only once they are added', () => {
    const rules = new InvalidationRules(() => 0);
    const filter = { from: 'a' };
    rules.reserve('shop', DEFAULT_BUCKET, filter);
    expect(rules.appliesTo(DEFAULT_BUCKET, 'key', [], createStamp(1))).toBe(false);
    fill(rules, 'shop');
    expect(() => rules.reserve('shop', DEFAULT_BUCKET, { from: 'a much later key' })).toThrow('too many');
    rules.add('shop', DEFAULT_BUCKET, filter, NOW);
    expect(rules.appliesTo(DEFAULT_BUCKET, 'key', [], createStamp(1))).toBe(true);
  });

  test('can be added after their reservation has expired and the quota is used up', () => {
    let now = 0;
    const rules = new InvalidationRules(() => now);
    const filter = { from: 'a much later key' };
    rules.reserve('shop', DEFAULT_BUCKET, filter);
    now = RULE_LIFETIME_MS;
    fill(rules, 'shop');
    expect(() => rules.add('shop', DEFAULT_BUCKET, filter, NOW)).toThrow('too many');
    rules.addReserved('shop', DEFAULT_BUCKET, filter, NOW);
    expect(rules.appliesTo(DEFAULT_BUCKET, 'key', [], createStamp(1))).toBe(true);
  });

  test('use no more memory when the same invalidation is repeated', () => {
    const rules = new InvalidationRules(() => 0);
    rules.add('', DEFAULT_BUCKET, { pattern: 'a*b' }, NOW);
    const { bytes } = rules;
    rules.add('', DEFAULT_BUCKET, { pattern: 'a*b' }, createStamp(2000));
    expect(rules.bytes).toBe(bytes);
    expect(rules.appliesTo(DEFAULT_BUCKET, 'a-b', [], createStamp(1500))).toBe(true);
  });
});
