import { afterEach, expect, jest, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.js';
import { FairShare } from '../../../../src/model/base/fair-share.js';
import { DEFAULT_BUCKET } from '../../../../src/model/base/ids.js';
import { LocalOwner } from '../../../../src/services/ephemeral/local-owner.js';
import { RemoteKeys } from '../../../../src/services/ephemeral/remote-keys.js';

afterEach(() => {
  jest.useRealTimers();
});

test('a host forgets a key only after a whole minute without access to its bucket', async () => {
  jest.useFakeTimers();
  const keys = new RemoteKeys(new FairShare(10));
  const owner = new LocalOwner(['host', 1], 'token');
  const forbid = async (seconds: number): Promise<void> => {
    keys.checkClaims = () => Promise.reject(new RumeurError('FORBIDDEN', 'not placed on this peer'));
    await jest.advanceTimersByTimeAsync(seconds * 1000);
  };
  keys.add(owner, DEFAULT_BUCKET, 'till');
  await forbid(59);
  keys.checkClaims = () => Promise.resolve([false]);
  await keys.sync();
  await forbid(59);
  expect(keys.size).toBe(1);
  await forbid(2);
  expect(keys.size).toBe(0);
  expect(owner.takeLost()).toEqual(['default/till']);
});
