import { expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/model/base/errors.js';
import type { OpResult } from '../../../src/replica/core/inputs-and-effects.js';
import { PendingRequests } from '../../../src/runtime/loop-queues.js';

const result = (): OpResult[] => [{ found: false, cell: [] }];

test('a write gets its own answer also when one before it was rejected and is answered late', async () => {
  const requests = new PendingRequests(100);
  const rejected = requests.write(true, 1, (results) => results);
  requests.rejectAll(new RumeurError('DISK_FAILED', 'the disk is slow'), 'all');
  await expect(rejected).rejects.toMatchObject({ code: 'DISK_FAILED' });
  const later = requests.write(true, 1, (results) => results);
  const [first, second] = [result(), result()];
  for (const one of [first, second]) {
    const group = requests.answered([one]);
    if (group) requests.settle(group);
  }
  expect(await later).toBe(second);
});
