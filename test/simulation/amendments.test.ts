import { describe, expect, test } from '@jest/globals';
import type { BucketName } from '../../src/data/base/ids.js';
import { AMENDMENT_STORIES } from './mutants/amendments.js';
import { runPlan } from './scenario.js';

describe('a deleted or expired key leaves nothing behind at any peer', () => {
  test.each(Object.entries(AMENDMENT_STORIES))('when %s', (_, plan) => {
    const { world } = runPlan(plan(1));
    expect(world.peers.map(({ view }) => view.get('a' as BucketName, 'k').length)).toEqual([0, 0, 0]);
  });
});
