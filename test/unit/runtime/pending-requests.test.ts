import { expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/model/base/errors.ts';
import type { OpResult } from '../../../src/replica/core/inputs-and-effects.ts';
import { PendingRequests } from '../../../src/runtime/pending-requests.ts';

const result = (): OpResult[] => [{ found: false, cell: [] }];

test('matches a write to its own result when the result of an earlier rejected write arrives late', async () => {
  const requests = new PendingRequests(100);
  const startsGroup = true;
  const rejected = requests.write(startsGroup, [], 1, (results) => results);
  requests.rejectAll(new RumeurError('DISK_FAILED', 'the disk is slow'), 'all');
  await expect(rejected).rejects.toMatchObject({ code: 'DISK_FAILED' });
  const later = requests.write(startsGroup, [], 1, (results) => results);
  const first = result();
  const second = result();
  for (const outcome of [first, second]) {
    const group = requests.recordOutcomes([outcome]);
    if (group) requests.settle(group);
  }
  expect(await later).toBe(second);
});
