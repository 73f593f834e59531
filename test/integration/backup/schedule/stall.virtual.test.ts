import { afterEach, expect, jest, test } from '@jest/globals';
import { DirectoryTarget } from '../../../../src/backup/targets/directory-target.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const MAX_STALL_MS = 600_000;
const peers = new PeerFixture(SECURE);
afterEach(async () => {
  jest.restoreAllMocks();
  await peers.close();
});

test('a retry makes no further call to a hung file system, because each call blocks a pool thread', async () => {
  const realSetTimeout = setTimeout;
  jest.spyOn(globalThis, 'setTimeout').mockImplementation((run, ms, ...args: unknown[]) => {
    const delayMs = ms === MAX_STALL_MS ? 1 : ms;
    return realSetTimeout(run, delayMs, ...args);
  });
  const hung = jest.spyOn(DirectoryTarget.prototype, 'list').mockReturnValue(new Promise(() => undefined));
  const peer = await peers.open('a', {
    gossip: { pingMs: 1000, pingTimeoutMs: 3000 },
    backup: { to: peers.folder, everyMs: 1000 },
  });
  const waitForTimeout = (after: number): Promise<number> =>
    eventually(
      'the backup times out',
      async () => {
        const { backup } = await peer.status();
        const error = backup?.lastError;
        if (!error?.message.startsWith('TIMEOUT')) throw new Error('no timeout');
        if (error.at <= after) throw new Error('no new timeout');
        return error.at;
      },
      { withinMs: 50_000, everyMs: 100 },
    );
  const firstTimeoutAt = await waitForTimeout(0);
  await waitForTimeout(firstTimeoutAt);
  expect(hung).toHaveBeenCalledTimes(1);
}, 120_000);
