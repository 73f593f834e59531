import { expect, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { LeaderCommand } from '../../../../src/model/consensus/leader-command-types.ts';
import { BucketLocks } from '../../../../src/services/consensus/bucket-locks.ts';

test('a request does not join the queue of a lock after its copy has started leaving', async () => {
  const proposed: LeaderCommand['do'][] = [];
  const proposer = {
    defaultTimeoutMs: 5_000,
    isClosed: false,
    isLeaderReady: false,
    copyError: undefined as RumeurError | undefined,
    waitForLeader: () => Promise.resolve(),
    propose(command: LeaderCommand) {
      proposed.push(command.do);
      return Promise.resolve({});
    },
  };
  const locks = new BucketLocks(proposer, 'one');
  const waiting = locks.wait({ name: 'a', id: '1', mode: 'exclusive', ttlMs: 100, waitMs: 100, waitedMs: 0 });
  // The copy starts leaving while the request waits for a leader.
  proposer.isClosed = true;
  proposer.copyError = new RumeurError('BUCKET_UNAVAILABLE', 'the copy is leaving');
  locks.cancelWaits();
  await expect(waiting).rejects.toBe(proposer.copyError);
  expect(proposed).toEqual(['cancelWait']);
});
