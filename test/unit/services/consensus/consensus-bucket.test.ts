import { expect, test } from '@jest/globals';
import { ConsensusBucket } from '../../../../src/services/consensus/consensus-bucket.ts';
import { DEFAULT_BUCKET } from '../../../../src/model/base/ids.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';

/**
 * Creates a bucket on a fake engine. After each of its first `replies` replies, the engine reports that it is
 * in the middle of a transaction. A fake is needed because a test cannot force a real peer into this state.
 */
function createInconsistentBucket(replies: number): {
  bucket: ConsensusBucket;
  state: { isConsistent: boolean };
} {
  const state = { isConsistent: false, isReadable: false };
  let inconsistentRepliesLeft = replies;
  const engine = {
    state: { error: undefined },
    consensusState: () => state,
    request: () => {
      state.isConsistent = inconsistentRepliesLeft <= 0;
      inconsistentRepliesLeft--;
      return Promise.resolve(state.isConsistent);
    },
  };
  return { bucket: new ConsensusBucket(DEFAULT_BUCKET, engine as unknown as Engine, 'one', 5000), state };
}

test('a read checks again, just before it runs, that the bucket is consistent', async () => {
  const { bucket, state } = createInconsistentBucket(2);
  expect(await bucket.whenReadable(() => state.isConsistent)).toBe(true);
});

test('a read fails with CATCHING_UP if the bucket never becomes consistent', async () => {
  const { bucket } = createInconsistentBucket(Infinity);
  const timeoutMs = 1;
  const reading = bucket.whenReadable(() => 1, timeoutMs);
  await expect(reading).rejects.toMatchObject({ code: 'CATCHING_UP' });
});
