import { afterEach, expect, jest, test } from '@jest/globals';
import { resyncConnector } from '../../../src/connectors/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { withFixture } from '../ephemeral/fixture.ts';
import { failOver } from './fail-over.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

afterEach(() => {
  jest.restoreAllMocks();
});

test.each([{}, { shards: 2, replicas: 2 }])(
  'the next runner repeats the batch, and no older state: %j',
  (layout) =>
    withFixture(async (fixture) => {
      const { proxy, delivered } = await failOver(fixture, layout);
      proxy.heal();
      await eventually('the batch is repeated', () => delivered.includes('new'));
      expect(delivered).not.toContain('old');
    })(),
);

test(
  'a resync ends the wait for writes that are lost',
  withFixture(async (fixture) => {
    const { behind, delivered } = await failOver(fixture, {});
    expect(delivered).toEqual([]);
    await resyncConnector(behind, 'c');
    await eventually('the target has the state of the source', () => delivered.includes('old'));
  }),
);
