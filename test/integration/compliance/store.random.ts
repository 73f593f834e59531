import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { BUCKETS, expectSame, KEYS } from './store.checks.ts';
import { comparable, WRITER_IDS, StoreModel } from './store.model.ts';
import type { StoreUnderTest } from './store.suite.ts';

const OPS = fc.record({
  bucket: fc.constantFrom(...BUCKETS),
  writerId: fc.constantFrom(...WRITER_IDS),
  key: fc.constantFrom(...KEYS),
  value: fc.option(fc.string({ unit: 'grapheme', minLength: 1, maxLength: 20 })),
  kind: fc.constantFrom('replace', 'replace', 'beside', 'drop'),
  /**
   * How many sequence numbers to skip before this write. The values test three cases: staying within one hash
   * block, crossing a block boundary at each level of the hash tree, and exceeding 32 bits.
   */
  skip: fc.constantFrom(0, 0, 0, 3, 17, 1_000, 70_000, 2 ** 33),
  hasContext: fc.boolean(),
});

const STEP = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({ kind: fc.constant('commit' as const), ops: fc.array(OPS, { maxLength: 6 }) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom('turn' as const, 'flush' as const, 'compact' as const, 'check' as const),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('reopen' as const) }) },
);

/**
 * Applies random batches to a store and compares every kind of read with a simple model, even while batches
 * are still being written to disk.
 */
export function testRandomBatches(
  engine: () => Promise<StoreUnderTest>,
  isPersistent: boolean,
  runs: number,
): void {
  test('random batches, scans and restarts agree with a plain model', async () => {
    await fc.assert(
      fc.property(fc.array(STEP, { minLength: 5, maxLength: 40 }), async (steps) => {
        const run = await engine();
        let store = await run.open();
        const expected = new StoreModel();
        try {
          for (const step of steps) {
            if (step.kind === 'commit') store.commit(expected.batch(step.ops));
            else if (step.kind === 'turn') await nextTurn();
            else if (step.kind === 'flush') await store.flushed();
            else if (step.kind === 'compact') await store.compact();
            else if (step.kind === 'reopen') store = await run.reopen(store);
            else expectSame(store.view, expected, [{}, { prefix: 'a' }, { after: 'ab' }]);
          }
          expectSame(store.view, expected);
          store = await run.reopen(store);
          if (isPersistent) expect(comparable(store.initial)).toEqual(expected.stored());
          expectSame(store.view, expected);
        } finally {
          await run.dispose(store);
        }
      }),
      { numRuns: runs },
    );
  });
}
