import { describe, expect, test } from '@jest/globals';
import type { BucketName } from '../../src/model/base/ids.ts';
import { AMENDMENT_PLANS, TTL_DIVERGENCE_PLAN } from './mutants/amendments.ts';
import { isolate, scriptPlan } from './mutants/mutant.ts';
import { runPlan } from './run-plan.ts';

describe('a deleted or expired key leaves nothing behind at any peer', () => {
  test.each(Object.entries(AMENDMENT_PLANS))('when %s', (_, plan) => {
    const { world } = runPlan(plan(1));
    const entryCounts = world.peers.map(({ view }) => view.get('a' as BucketName, 'k').length);
    expect(entryCounts).toEqual([0, 0, 0]);
  });
});

test('a returning peer keeps a value that was renewed in a batch while the peer was away', () => {
  const write = { bucket: 'a', peer: 0 } as const;
  const plan = scriptPlan([
    { at: 2000, ...write, do: 'set', key: 'k', n: 1 },
    { at: 2000, ...write, do: 'set', key: 'deleted', n: 2 },
    isolate(4000, 2),
    { at: 5000, peer: 0, do: 'evict', other: 2 },
    {
      at: 6000,
      ...write,
      do: 'batch',
      writes: [
        { do: 'touch', key: 'k', ttl: 'long' },
        { do: 'delete', key: 'deleted' },
      ],
    },
    { at: 30_000, do: 'heal' },
  ]);
  const { world } = runPlan(plan(1));
  const values = world.peers.map(({ view }) => view.get('a' as BucketName, 'k')[0]?.value);
  expect(values).toEqual(['"v1"', '"v1"', '"v1"']);
});

test('peers repair a divergence among values with a TTL', () => {
  const timings = [1, 2, 3, 4, 5, 6];
  const repairs = timings.map((timing) => runPlan(TTL_DIVERGENCE_PLAN(timing)).tally.get('repairs') ?? 0);
  expect(Math.max(...repairs)).toBeGreaterThan(0);
});
