import { expect, test } from '@jest/globals';
import { ZonedCluster } from './zone-traffic.ts';

test('with 3 zones of 10 peers, a write crosses between zones at most 2.5 times', () => {
  const { copies } = new ZonedCluster(1, { zones: 3, peersPerZone: 10 }).measureWrites(100);
  expect(copies).toBeGreaterThanOrEqual(2);
  expect(copies).toBeLessThanOrEqual(2.5);
}, 120_000);
