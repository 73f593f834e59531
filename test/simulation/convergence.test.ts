import { describe, expect, test } from '@jest/globals';
import { formatFailure, trySeed } from './try-seed.ts';
import { FAULT_NAMES } from './plan/draw-faults.ts';
import { drawPlan } from './plan/draw.ts';
import { runPlan } from './run-plan.ts';
import { isLong } from '../tools/long.ts';
import { dumpState } from '../../simulator/state-dump.ts';
import { listSeeds } from '../tools/seeds.ts';

/** With this many seeds, every kind of fault, write and message is expected to occur. */
const FULL_RUN_SEEDS = 400;
const SEEDS = listSeeds(isLong ? FULL_RUN_SEEDS : 8);
const REDUCE_MS = 15_000;

/** The message types that must occur at least once across all seeds. A single seed need not use them all. */
const KINDS = [
  ...['hello', 'goodbye', 'push', 'digest', 'same', 'vectors', 'deltaRequest', 'chunk', 'credit', 'peers'],
  ...['repairRequired', 'compare', 'differ', 'listing', 'answer', 'roster', 'members'],
];
/**
 * Maps a fault name to the name of its plan action, where the two differ. The faults in `TRAITS` are peer
 * settings, so they have no action.
 */
const ACTIONS: Readonly<Record<string, string>> = {
  oneWay: 'cut',
  partition: 'cut',
  restoreUnnoticed: 'restore',
};
const TRAITS: ReadonlySet<string> = new Set(['otherPolicy', 'nonDurable']);

describe('simulated peers', () => {
  const tally = new Map<string, number>();

  test(
    `keep every invariant under every kind of fault (${SEEDS.length} seeds from ${String(SEEDS[0])})`,
    () => {
      for (const seed of SEEDS) {
        const result = trySeed(seed, REDUCE_MS);
        if (!result.ok) throw new Error(formatFailure(result.finding));
        for (const [what, n] of result.outcome.tally) tally.set(what, (tally.get(what) ?? 0) + n);
      }
      // Check that the runs did real work, because an idle run would satisfy every invariant.
      expect(tally.get('writes')).toBeGreaterThan(SEEDS.length * 30);
      expect(tally.get('cells')).toBeGreaterThan(SEEDS.length * 100);
    },
    Math.max(60_000, SEEDS.length * 1000),
  );

  const testAfterFullRun = SEEDS.length >= FULL_RUN_SEEDS ? test : test.skip;
  testAfterFullRun('have met every kind of fault, write and message in those seeds', () => {
    const faults = FAULT_NAMES.filter((name) => !TRAITS.has(name)).map((name) => ACTIONS[name] ?? name);
    const writes = [
      'set',
      'delete',
      'touch',
      'invalidate',
      'incr',
      'sadd',
      'srem',
      'read',
      'resolve',
      'batch',
    ];
    const checks = ['purges', 'collections', 'acknowledged', 'replays', 'remoteReplays', 'refusedKeys'];
    const missing = [...faults, ...writes, ...KINDS, ...checks].filter((what) => !tally.get(what));
    expect(missing).toEqual([]);
  });

  test('produce the same run from the same plan, also after a JSON round trip', () => {
    const describeRun = (plan: ReturnType<typeof drawPlan>): string => {
      const { world } = runPlan(plan);
      const states = world.peers.flatMap((peer) => world.buckets.map((name) => dumpState(peer, name)));
      return [world.steps, world.now, ...states].join('\n');
    };
    const plan = drawPlan(7);
    const copy = JSON.parse(JSON.stringify(plan)) as typeof plan;
    expect(describeRun(copy)).toBe(describeRun(plan));
  });
});
