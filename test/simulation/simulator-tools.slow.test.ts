import { describe, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseExperimentOptions } from '../../cli/simulate/options.ts';
import { formatReport } from '../../cli/simulate/report.ts';
import { runExperiment } from '../../simulator/experiment/experiment.ts';
import { formatFailure, trySeed } from './try-seed.ts';
import { SimulationLog } from './long/log.ts';
import { MUTANTS } from './mutants.ts';
import { drawPlan } from './plan/draw.ts';
import type { PlanAction } from './plan/plan.ts';
import { reduce } from './reduce-plan.ts';

describe('plan reduction', () => {
  test('keeps exactly the actions that the failure needs', () => {
    const plan = drawPlan(3);
    const needed = [plan.actions[17], plan.actions[90], plan.actions[91]] as PlanAction[];
    const fails = ({ actions }: typeof plan): boolean => needed.every((action) => actions.includes(action));
    const stoppedClock = (): number => 0;
    const timeLimitMs = 1;
    const { plan: smallest } = reduce(plan, fails, stoppedClock, timeLimitMs);
    expect(smallest.actions).toEqual(needed);
  });

  test('returns a failing plan when it runs out of time', () => {
    const plan = drawPlan(3);
    let now = 0;
    const tickingClock = (): number => now++;
    const timeLimitMs = 5;
    const fails = ({ actions }: typeof plan): boolean => actions.length >= 2;
    const { plan: smaller, tries } = reduce(plan, fails, tickingClock, timeLimitMs);
    expect(tries).toBeLessThan(6);
    expect(smaller.actions.length).toBeGreaterThanOrEqual(2);
  });

  test("reduces a mutant's failure to a few actions and prints the replay command", () => {
    const mutant = MUTANTS.find(({ name }) => name.includes('last arrival wins'));
    const { faults = [], inject = () => undefined } = mutant ?? {};
    // Without a time limit for the reduction, the result does not depend on the speed of the machine.
    const result = trySeed(1, Infinity, { faults, policies: ['lww'], inject });
    if (result.ok) throw new Error('nothing found');
    expect(result.finding.plan.actions.length).toBeLessThan(10);
    expect(formatFailure(result.finding)).toContain('npm run simulate -- --from 1 --seeds 1');
  }, 180_000);
});

test('the simulation log records which seeds each build has run, across restarts', () => {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-simulation-'));
  try {
    const path = join(folder, 'log');
    const range = { kind: 'range', version: 'one', seconds: 1, virtualSeconds: 500, failures: 0 } as const;
    const log = new SimulationLog(path);
    log.add({ ...range, from: 1, to: 50 });
    log.add({ ...range, from: 101, to: 150 });
    log.add({ ...range, from: 40, to: 80 });
    const again = new SimulationLog(path);
    expect(again.hasRun('one', 1, 80)).toBe(true);
    expect(again.hasRun('one', 1, 81)).toBe(false);
    expect(again.hasRun('one', 120, 150)).toBe(true);
    expect(again.hasRun('two', 1, 50)).toBe(false);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

describe('rumeur simulate', () => {
  test('is deterministic for a seed and reports the results', () => {
    const options = parseExperimentOptions({
      peers: '12',
      degree: '5',
      loss: '5',
      crash: '25',
      partition: '5s',
      writes: '40',
      seed: '3',
    });
    const result = runExperiment(options);
    expect(runExperiment(options)).toEqual(result);
    expect(result.convergenceMs).not.toBeNull();
    expect(result.writes).toBe(40);
    expect(result.links).toBe(30);
    expect(result.byDeltas).toBeGreaterThan(0);
    expect(result.byDeltas).toBeLessThan(1);
    // Each of the 40 writes must reach 11 other peers, which makes 440 deliveries.
    expect(result.duplicates).toBe(Math.round(result.redundancy * 440));
    expect(result.duplicates).toBeGreaterThan(0);
    expect(result.grafts).toBeGreaterThan(0);
    expect(result.prunes).toBeGreaterThan(0);
    expect(result.hops.last).toBeGreaterThan(result.hops.mean);
    expect(result.bytes).toBeGreaterThan(result.minBytes);
    expect(result.minBytes).toBeGreaterThan(440 * 20);
    expect(result.spread.at(-1)?.share).toBe(1);
    const text = formatReport(result);
    expect(text).toMatch(
      /^12 peers in a random graph of 30 links, 5 per peer on average, 40 writes; 5% of broadcast messages lost, 25% of peers crash, split in two for 5\.0 s; seed 3/,
    );
    expect(text).toMatch(/█ 100\.0%/);
    expect(text).toContain(`${result.grafts} grafts, ${result.prunes} prunes`);
    expect(text).toMatch(/\d [kM]B, \d+\.\d times the minimum/);
  });

  test.each([
    [{ peers: '1' }, '--peers must be an integer from 2 to 10000, got "1"'],
    [{ peers: 'ten' }, '--peers must be an integer from 2 to 10000, got "ten"'],
    [{ peers: '10000', writes: '1001' }, '--writes 1001 is too large for 10000 peers: the maximum is 1000'],
    [
      { peers: '4', degree: '4' },
      '--degree 4 is too large for 4 peers: a peer can have at most 3 neighbours',
    ],
    [{ peers: '4', writers: '5' }, '--writers must be an integer from 1 to 4, got "5"'],
    [{ loss: '-1' }, '--loss must be an integer from 0 to 90, got "-1"'],
    [{ partition: '3' }, 'a duration up to 60m'],
    [{ partition: '61m' }, 'a duration up to 60m'],
    [{ seed: '1.5' }, `--seed must be an integer from 0 to ${Number.MAX_SAFE_INTEGER}, got "1.5"`],
  ])('refuses %j', (written, message) => {
    expect(() => parseExperimentOptions(written)).toThrow(
      expect.objectContaining({
        code: 'ARGUMENT_INVALID',
        message: expect.stringContaining(message) as unknown,
      }),
    );
  });
});
