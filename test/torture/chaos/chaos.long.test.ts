import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ChaosTestbed } from './testbed.js';
import { findErrors, saveLogs } from './logs.js';
import { Chaos } from './run.js';

/**
 * The duration of the test. `npm run torture -- chaos` raises it to ten minutes. Reusing a seed reproduces
 * the sequence of faults, but not their exact timing.
 */
const SECONDS = Number(process.env['RUMEUR_CHAOS_SECONDS'] ?? 12);
const SEED = Number(process.env['RUMEUR_CHAOS_SEED'] ?? Date.now() % 2 ** 32);
const IS_LONG = SECONDS >= 60;
/** Print progress when the duration was set explicitly. */
const IS_VERBOSE = process.env['RUMEUR_CHAOS_SECONDS'] !== undefined;
const EXTRA_TIMEOUT_MS = 120_000;
/** The tolerance of the memory growth check, because the heap of a busy process fluctuates. */
const SLACK_BYTES = 48 * 2 ** 20;

describe(`real peers under random faults (RUMEUR_CHAOS_SEED=${SEED})`, () => {
  let testbed: ChaosTestbed;
  let chaos: Chaos;
  let hasPassed = false;

  beforeAll(async () => {
    testbed = await ChaosTestbed.open(IS_LONG ? 6 : 4);
    chaos = new Chaos(testbed, {
      seed: SEED,
      ms: SECONDS * 1000,
      clients: IS_LONG ? 6 : 4,
      pauseMs: 20,
      joinsAfter: 0.3,
      ...(IS_VERBOSE ? { onProgress: (line) => process.stderr.write(`${line}\n`) } : {}),
    });
  });
  afterAll(async () => {
    if (IS_VERBOSE) process.stderr.write(`${chaos.table}\n`);
    if (!hasPassed) process.stderr.write(`seed ${SEED}; the logs are in ${saveLogs(testbed)}\n`);
    await testbed.close();
  });

  test(
    'lose no write, resurrect no deleted value, and converge',
    async () => {
      await chaos.injectFaults();
      await chaos.heal();
      await chaos.check();
      await chaos.waitForGc();
      expect(chaos.problems).toEqual([]);
      expect(findErrors(testbed)).toEqual([]);
      expect(chaos.operations).toBeGreaterThan(SECONDS * 10);
      expect(chaos.faults.count).toBeGreaterThan(SECONDS / 10);
      expect(chaos.observer.sum('tombstonesDropped')).toBeGreaterThan(SECONDS);
      const middlePeak = chaos.observer.peak(0.2, 0.6);
      const finalPeak = chaos.observer.peak(0.9, 1);
      expect(finalPeak).toBeLessThan(middlePeak * 1.25 + SLACK_BYTES);
      hasPassed = true;
    },
    SECONDS * 1000 + EXTRA_TIMEOUT_MS,
  );
});
