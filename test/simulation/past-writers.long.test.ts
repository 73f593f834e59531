import { describe, expect, test } from '@jest/globals';
import { drawPlan } from './plan/draw.js';
import { withPastWriters } from './plan/past-writers.js';
import { runPlan } from './scenario.js';

const POLICIES = ['lww', 'siblings', 'counter', 'set', 'fww'] as const;
const SEEDS = Array.from({ length: 20 }, (_, i) => i + 1);

describe('a cluster with hundreds of past writers', () => {
  test.each(SEEDS)('keeps all invariants under faults while vectors travel as patches, seed %i', (seed) => {
    const plan = drawPlan(seed, { policies: [POLICIES[seed % POLICIES.length] ?? 'lww'] });
    const { tally } = runPlan(withPastWriters(plan));
    expect(tally.get('retired')).toBeGreaterThan(0);
  });
});
