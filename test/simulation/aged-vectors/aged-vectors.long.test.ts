import { expect, test } from '@jest/globals';
import { importPatched, type SourcePatch } from '../source-patches.ts';
import { type AgedSize, runAgedVectors } from './run-aged-vectors.ts';

const TIMEOUT_MS = 120_000;
const LARGE_VECTORS = { buckets: 7, writers: 3000 };
/** Small vectors are announced whole, so every announcement is split. */
const SMALL_VECTORS = { buckets: 75, writers: 230 };
const ENTRY = 'test/simulation/aged-vectors/run-aged-vectors.ts';

const MUTANTS: [name: string, violation: string, size: AgedSize, patch: SourcePatch][] = [
  [
    'vectors are not split',
    'size',
    LARGE_VECTORS,
    ['protocol/vector-parts', 'if (parts.length === 0) return', 'return'],
  ],
  [
    'the receiver discards the parts',
    'record',
    SMALL_VECTORS,
    [
      'protocol/vector-parts',
      'waiting[index] ?? vector',
      "message.type === 'members' ? vector : waiting[index] ?? vector",
    ],
  ],
  [
    'each member pays for common rows',
    'memory',
    LARGE_VECTORS,
    ['replica/membership/row-pool', 'vector.isShort', 'true'],
  ],
  [
    'a patched response is taken as whole',
    'unequal',
    LARGE_VECTORS,
    ['protocol/vector-patches', 'if (!patches) return message', 'return message'],
  ],
];

test.each([LARGE_VECTORS, SMALL_VECTORS])(
  'tombstones wait for an absent member, and are then collected: $buckets buckets of $writers writers',
  (size) => {
    expect(() => runAgedVectors(1, size)).not.toThrow();
  },
);

test.each(MUTANTS)(
  'finds the mutant: %s',
  async (_, kind, size, patch) => {
    const mutant = await importPatched<{ runAgedVectors: typeof runAgedVectors }>(ENTRY, [patch]);
    expect(() => mutant.runAgedVectors(1, size)).toThrow(expect.objectContaining({ kind }));
  },
  TIMEOUT_MS,
);
