import Sequencer from '@jest/test-sequencer';
import { resolve } from 'node:path';

/** Small files that run for long, because they import their tests, run many seeds or install packages. */
const SMALL_BUT_SLOW = [
  'test/integration/compliance/store.virtual.test.ts',
  'test/integration/security/jwt/jwt.virtual.test.ts',
  'test/simulation/aged-vectors/full-buckets.slow.test.ts',
  'test/simulation/leader/on-demand-links.slow.test.ts',
  'test/simulation/placement/seeds.slow.test.ts',
  'test/simulation/transactions/seeds.slow.test.ts',
  'test/system/browser/local/random.test.ts',
  'test/system/package/managers.long.test.ts',
  'test/system/package/versions.long.test.ts',
  'test/system/storage/torture.test.ts',
];

const isSmallButSlow = ({ path, context }) =>
  SMALL_BUT_SLOW.some((file) => resolve(context.config.rootDir, file) === path);

/**
 * In a fresh clone, Jest knows no durations and starts the smallest files last. If such a file runs for long, the
 * other workers are idle until it ends.
 */
export default class extends Sequencer {
  sort(tests) {
    const sorted = super.sort(tests);
    return [...sorted.filter(isSmallButSlow), ...sorted.filter((test) => !isSmallButSlow(test))];
  }
}
