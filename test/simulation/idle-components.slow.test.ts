import { afterEach, expect, test } from '@jest/globals';
import { ComponentHost } from '../../src/replica/core/component-host.ts';
import type { Turn } from '../../src/replica/core/turn.ts';
import { runLeaderSeed } from './leader/run-seed.ts';
import { runPlacementSeed } from './placement/run-seed.ts';
import { drawPlan } from './plan/draw.ts';
import { runPlan } from './run-plan.ts';
import { runFaults } from './writers/run-faults.ts';

const SEEDS = [1, 2];

const scheduleWake = Reflect.get(ComponentHost.prototype, 'scheduleWake');

afterEach(() => {
  ComponentHost.prototype.scheduleWake = scheduleWake;
});

/** Asks every component after each turn, and counts the turns in which a skipped one needed an earlier wake-up. */
function countLateTurns(): { late: number; partial: number } {
  const turns = { late: 0, partial: 0 };
  ComponentHost.prototype.scheduleWake = function (this: ComponentHost, turn: Turn): number {
    if (!turn.concernsAll) turns.partial++;
    const scheduledAt = scheduleWake.call(this, turn);
    turn.concernsAll = true;
    const neededAt = scheduleWake.call(this, turn);
    if (scheduledAt > Math.max(neededAt, turn.now)) turns.late++;
    return scheduledAt;
  };
  return turns;
}

test.each<[string, (seed: number) => unknown]>([
  ['gossip', (seed) => runPlan(drawPlan(seed))],
  ['leader buckets', runLeaderSeed],
  ['placement', runPlacementSeed],
  ['writer ids', runFaults],
])('skipping the idle components delays no wake-up: %s', (_protocol, run) => {
  const turns = countLateTurns();
  for (const seed of SEEDS) run(seed);
  expect(turns.partial).toBeGreaterThan(0);
  expect(turns.late).toBe(0);
});
