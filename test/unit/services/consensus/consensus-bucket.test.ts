import { expect, test } from '@jest/globals';
import { type Host, LedBucket } from '../../../../src/services/consensus/consensus-bucket.js';
import { DEFAULT_BUCKET } from '../../../../src/model/base/ids.js';

/** A loop that goes on to half a transaction right behind its first replies: real peers cannot be made to. */
function tornFor(replies: number): { bucket: LedBucket; ledger: { isWhole: boolean } } {
  const ledger = { isWhole: false };
  let left = replies;
  const host = {
    over: () => undefined,
    assembly: () => ({ readers: { isReady: false }, hall: { ledger } }),
    loop: () => ({ ask: () => Promise.resolve((ledger.isWhole = left-- <= 0)) }),
  };
  return { bucket: new LedBucket(DEFAULT_BUCKET, host as unknown as Host, 5000), ledger };
}

test('a read looks again whether the bucket is whole, in its own turn', async () => {
  const { bucket, ledger } = tornFor(2);
  expect(await bucket.whenReady(() => ledger.isWhole)).toBe(true);
});

test('and is refused by name when it never is', async () => {
  await expect(tornFor(Infinity).bucket.whenReady(() => 1, 1)).rejects.toMatchObject({ code: 'CATCHING_UP' });
});
