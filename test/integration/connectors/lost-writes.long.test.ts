import { afterEach, expect, jest, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { withFixture } from '../ephemeral/fixture.ts';
import { failOver } from './fail-over.ts';

afterEach(() => {
  jest.restoreAllMocks();
});

test(
  'the wait for the lost writes of one shard ends after the retention, although another shard is busy',
  withFixture(async (fixture) => {
    const retentionMs = 5000;
    const { behind, delivered } = await failOver(fixture, { shards: 2, replicas: 2 }, retentionMs);
    let writes = 0;
    const writeAndCheck = async (): Promise<boolean> => {
      writes++;
      await behind.bucket('t').set(`other-${writes}`, 'busy');
      return delivered.includes('old');
    };
    await eventually('the runner copies again', writeAndCheck, { withinMs: 60_000, everyMs: 200 });
    expect(delivered[0]).toBe('busy');
  }),
  120_000,
);
