import { describe, expect, test } from '@jest/globals';
import type { BucketName, WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { Random } from '../../../src/model/base/random.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import type { Stamp } from '../../../src/model/timestamp.ts';
import { Log } from '../../../src/storage/log/log.ts';
import { Replay } from '../../../src/storage/log/replay.ts';
import { getViolationKind, getErrorMessage } from '../violation.ts';
import { Disk } from './disk.ts';
import { ModelStore } from './model-store.ts';
import { LIMITS, LogSimulation } from './simulation.ts';
import { FaultyFileSystem } from './faulty-file-system.ts';
import { BatchBuilder } from './batch-builder.ts';
import { isLong } from '../../tools/long.ts';
import { listSeeds } from '../../tools/seeds.ts';

const SEEDS = listSeeds(isLong ? 2000 : 25);

test(
  `the log keeps its guarantees under disk faults (${SEEDS.length} seeds from ${String(SEEDS[0])})`,
  () => {
    const tally = new Map<string, number>();
    for (const seed of SEEDS) {
      const simulation = new LogSimulation(seed);
      try {
        simulation.run(seed % 2 === 0 ? 10 : Infinity);
      } catch (error) {
        throw new Error(`seed ${seed}: ${getViolationKind(error)}: ${getErrorMessage(error)}`, {
          cause: error,
        });
      }
      for (const [what, n] of simulation.tally) tally.set(what, (tally.get(what) ?? 0) + n);
    }
    // Check that the rare events occurred, because an idle run would satisfy every invariant.
    const rare = [
      'corrupted',
      'corruption detected',
      'restored',
      'empty restarts',
      'salvaged',
      'closed',
      'wiped',
    ];
    const tooRare = rare.filter((what) => (tally.get(what) ?? 0) < SEEDS.length / 10);
    if (SEEDS.length >= 100) expect(tooRare).toEqual([]);
    expect(tally.get('turns')).toBeGreaterThan(SEEDS.length * 20);
  },
  Math.max(60_000, SEEDS.length * 500),
);

describe('the disk usage of a log', () => {
  /**
   * Writes to the keys in round-robin order. Returns the peak disk usage minus the allowed usage, in bytes.
   */
  function measurePeakExcess(seed: number, rounds: readonly { writes: number; keys: number }[]): number {
    const random = Random.fromNumber(seed);
    const disk = new Disk(random);
    const fs = new FaultyFileSystem(disk, random, 0);
    const { value: found, done } = new Replay(fs).run().next();
    if (done !== true) throw new Error('replay of an empty disk must finish in one step');
    const ids = { peer: random.id() as PeerId, writerId: random.id() as WriterId };
    const failed = (error: unknown): never => {
      throw error;
    };
    const log = new Log(fs, found, ids, { failed }, () => undefined, LIMITS);
    const model = new ModelStore();
    let seq = 0;
    let peak = -Infinity;
    for (const { writes, keys } of rounds) {
      for (let i = 0; i < writes; i++) {
        const turn = new BatchBuilder(model, log.index);
        const value = JSON.stringify('x'.repeat(random.integer(0, 200)));
        const entry = sealEntry({
          key: `key ${i % keys}`,
          writerId: ids.writerId,
          seq: ++seq,
          stamp: BigInt(i) as Stamp,
          value,
        });
        turn.apply('lww' as BucketName, entry);
        log.commit(turn.batch());
        log.when('flushed', () => undefined);
        let hasPendingIo = true;
        while (hasPendingIo) hasPendingIo = fs.step();
        const used = [...disk.names.values()].reduce((sum, { size }) => sum + size, 0);
        const segment = Math.max(LIMITS.segmentBytes, log.index.liveBytes / 8);
        const allowed = 2.5 * log.index.liveBytes + LIMITS.slackBytes + 2 * segment;
        peak = Math.max(peak, used - allowed);
      }
    }
    return peak;
  }

  test('is at most 2.5 times the live data, plus slack', () => {
    const seedCount = isLong ? 10 : 3;
    const rounds = [
      { writes: 300, keys: 100 },
      { writes: 600, keys: 2 },
      { writes: 300, keys: 300 },
    ];
    for (let seed = 1; seed <= seedCount; seed++) expect(measurePeakExcess(seed, rounds)).toBeLessThan(0);
  });
});
