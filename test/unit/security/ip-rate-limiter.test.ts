import { expect, test } from '@jest/globals';
import { IpRateLimiter } from '../../../src/security/ip-rate-limiter.js';

const LIMITS = { connectionsPerAddress: 100, connectsPerSecond: 1, failuresPerSecond: 1 };

test('connections beyond the rate wait, then are closed; those of another address do neither', () => {
  const rateLimiter = new IpRateLimiter(LIMITS);
  expect([1, 2, 3, 4, 5].map((i) => rateLimiter.admit(`2001:db8::${i}`, 0))).toEqual([
    0,
    0,
    1000,
    2000,
    undefined,
  ]);
  expect(rateLimiter.admit('2001:db8:0:1::1', 0)).toBe(0);
});

test('a place is free again when a connection has left', () => {
  const rateLimiter = new IpRateLimiter({ ...LIMITS, connectionsPerAddress: 1 });
  expect([rateLimiter.admit('10.0.0.1', 0), rateLimiter.admit('::ffff:10.0.0.1', 0)]).toEqual([0, undefined]);
  rateLimiter.release('10.0.0.1');
  expect(rateLimiter.admit('10.0.0.1', 0)).toBe(0);
});

test('failures slow down their address alone, and not for long after they end', () => {
  const rateLimiter = new IpRateLimiter(LIMITS);
  expect(
    Array.from({ length: 1000 }, () => rateLimiter.recordFailure('10.0.0.1', 0)).filter(Boolean),
  ).toHaveLength(20);
  expect([
    rateLimiter.admit('10.0.0.1', 0),
    rateLimiter.admit('10.0.0.2', 0),
    rateLimiter.admit('10.0.0.1', 5000),
  ]).toEqual([undefined, 0, 0]);
});
