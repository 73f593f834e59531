import { expect, test } from '@jest/globals';
import { TokenBucket, TokenBuckets } from '../../../../src/model/base/token-bucket.ts';

// `spend(nowMs, tokens)` always takes the tokens, and returns whether at least one is left.
const RATE = { burst: 10, perMs: 0.5 };

test('a full bucket allows a burst, and then limits requests to the refill rate', () => {
  const bucket = new TokenBucket(100, RATE);
  bucket.spend(100, 9);
  expect(bucket.readyAt(100)).toBe(100);
  bucket.spend(100, 1);
  expect(bucket.readyAt(100)).toBe(102);
  bucket.spend(101, 0);
  expect(bucket.readyAt(101)).toBe(102);
  bucket.spend(102, 0);
  expect(bucket.readyAt(102)).toBe(102);
});

test('an overdrawn bucket must refill its deficit before the next token is available', () => {
  const bucket = new TokenBucket(0, RATE);
  bucket.spend(0, 109);
  expect(bucket.readyAt(50)).toBe(200);
  expect(bucket.readyAt(300)).toBe(300);
});

test('the bucket refills up to its burst size and no further', () => {
  const bucket = new TokenBucket(0, RATE);
  bucket.spend(0, 5);
  expect(bucket.isFull(9)).toBe(false);
  expect(bucket.isFull(10)).toBe(true);
  bucket.spend(1_000_000, 10);
  expect(bucket.readyAt(1_000_000)).toBe(1_000_002);
});

test('readyAt returns a fractional time unchanged if a token is available', () => {
  expect(new TokenBucket(100.3, RATE).readyAt(100.3)).toBe(100.3);
  const bucket = new TokenBucket(0.5, RATE);
  bucket.spend(0.5, 10);
  expect(bucket.readyAt(0.5)).toBe(3);
  expect(bucket.readyAt(2.6)).toBe(2.6);
});

test('gives each owner a full bucket of its own, and spends nothing when it refuses', () => {
  const buckets = new TokenBuckets<object>({ burst: 1, perMs: 0.1 });
  const first = {};
  expect(buckets.get(first).trySpend(100)).toBe(true);
  expect(buckets.get(first).trySpend(105)).toBe(false);
  expect(buckets.get({}).trySpend(105)).toBe(true);
  expect(buckets.get(first).trySpend(110)).toBe(true);
});
