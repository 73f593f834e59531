import { expect, test } from '@jest/globals';
import { IpRateLimiter } from '../../../src/security/ip-rate-limiter.ts';

const LIMITS = { connectionsPerAddress: 100, connectsPerSecond: 1, failuresPerSecond: 1 };

test('delays and then rejects connections beyond the rate, without affecting other addresses', () => {
  const rateLimiter = new IpRateLimiter(LIMITS);
  const delays = [1, 2, 3, 4, 5].map((i) => rateLimiter.admit(`2001:db8::${i}`, 0));
  expect(delays).toEqual([0, 0, 1000, 2000, undefined]);
  expect(rateLimiter.admit('2001:db8:0:1::1', 0)).toBe(0);
});

test('frees a slot when a connection is released', () => {
  const rateLimiter = new IpRateLimiter({ ...LIMITS, connectionsPerAddress: 1 });
  expect(rateLimiter.admit('10.0.0.1', 0)).toBe(0);
  expect(rateLimiter.admit('::ffff:10.0.0.1', 0)).toBeUndefined();
  rateLimiter.release('10.0.0.1');
  expect(rateLimiter.admit('10.0.0.1', 0)).toBe(0);
});

test('throttles only the failing address, and lifts the block soon after the failures stop', () => {
  const rateLimiter = new IpRateLimiter(LIMITS);
  const results = Array.from({ length: 1000 }, () => rateLimiter.recordFailure('10.0.0.1', 0));
  expect(results.filter(Boolean)).toHaveLength(20);
  expect(rateLimiter.admit('10.0.0.1', 0)).toBeUndefined();
  expect(rateLimiter.admit('10.0.0.2', 0)).toBe(0);
  expect(rateLimiter.admit('10.0.0.1', 5000)).toBe(0);
});
