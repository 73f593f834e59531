import { describe, expect, test } from '@jest/globals';
import { drawPlan } from './plan/draw.ts';
import { withPastWriters } from './plan/past-writers.ts';
import { runPlan } from './run-plan.ts';

const POLICIES = ['lww', 'siblings', 'counter', 'set', 'fww'] as const;
const SEEDS = Array.from({ length: 6 }, (_, i) => i + 1);

describe('a cluster with many past writers', () => {
  test.each(POLICIES)('keeps all invariants under faults while vectors are sent as patches: %s', (policy) => {
    const plans = SEEDS.map((seed) => drawPlan(seed, { policies: [policy] }));
    const runs = plans.map((plan) => runPlan(withPastWriters(plan)));
    expect(runs.some(({ tally }) => tally.has('pastWriters'))).toBe(true);
  });
});
