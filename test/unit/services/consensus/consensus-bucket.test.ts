import { expect, test } from '@jest/globals';
import { ConsensusBucket } from '../../../../src/services/consensus/consensus-bucket.js';
import { DEFAULT_BUCKET } from '../../../../src/model/base/ids.js';
import type { Engine } from '../../../../src/runtime/engine.js';

/** A loop that goes on to half a transaction right behind its first replies: real peers cannot be made to. */
function tornFor(replies: number): { bucket: ConsensusBucket; state: { isConsistent: boolean } } {
  const state = { isConsistent: false, isReadable: false };
  let left = replies;
  const engine = {
    state: { error: undefined },
    consensusState: () => state,
    request: () => Promise.resolve((state.isConsistent = left-- <= 0)),
  };
  return { bucket: new ConsensusBucket(DEFAULT_BUCKET, engine as unknown as Engine, 'one', 5000), state };
}

test('a read looks again whether the bucket is whole, in its own turn', async () => {
  const { bucket, state } = tornFor(2);
  expect(await bucket.whenReadable(() => state.isConsistent)).toBe(true);
});

test('and is refused by name when it never is', async () => {
  await expect(tornFor(Infinity).bucket.whenReadable(() => 1, 1)).rejects.toMatchObject({
    code: 'CATCHING_UP',
  });
});
