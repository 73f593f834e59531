import { expect, test } from '@jest/globals';
import { MAX_RETENTION_MS, MIN_RETENTION_MS } from '../../../../src/model/ttl.ts';
import type { ReplicaCore } from '../../../../src/replica/core/replica-core.ts';
import { ExpiryHorizon } from '../../../../src/replica/membership/tombstone-collector.ts';

const WALL = 1_700_000_000_000;
const HOUR_MS = 3_600_000;

function readAfter(
  moments: { now: number; wall: number }[],
  { hasOtherMembers } = { hasOtherMembers: false },
): number {
  const horizon = new ExpiryHorizon({
    links: new Map(),
    options: { maxClockDriftMs: 60_000 },
  } as ReplicaCore);
  for (const moment of moments) horizon.observe(moment);
  const last = moments.at(-1) ?? { now: 0, wall: 0 };
  return horizon.read(last, hasOtherMembers);
}

test('a single peer garbage-collects values a minute after they expire', () => {
  expect(readAfter([{ now: 0, wall: WALL }])).toBe(WALL - MIN_RETENTION_MS);
});

test('a peer that is partitioned from the other members keeps expired values for two hours', () => {
  expect(readAfter([{ now: 0, wall: WALL }], { hasOtherMembers: true })).toBe(WALL - MAX_RETENTION_MS);
});

test('a forward jump of the wall clock is distrusted for two hours', () => {
  const start = { now: 0, wall: WALL };
  const after = (ms: number): { now: number; wall: number } => ({ now: ms, wall: WALL + HOUR_MS + ms });
  expect(readAfter([start, after(1000)])).toBe(WALL + 1000 - MIN_RETENTION_MS);
  const later = after(MAX_RETENTION_MS + 1);
  expect(readAfter([start, later])).toBe(later.wall - MIN_RETENTION_MS);
});
