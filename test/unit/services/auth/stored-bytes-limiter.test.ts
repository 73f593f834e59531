import { expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { parseConfig } from '../../../../src/config/config.ts';
import { FairShare, toGroupedCaller } from '../../../../src/model/base/fair-share.ts';
import { SUBJECT_GROUP } from '../../../../src/services/auth/end-user-rules.ts';
import { StoredBytesLimiter } from '../../../../src/services/auth/stored-bytes-limiter.ts';

test('the reads of many accounts share one limit in each turn of the event loop', async () => {
  const unused = undefined as never;
  const limiter = new StoredBytesLimiter(unused, unused, parseConfig({ port: 0 }), new FairShare(0), unused);
  const readMebibyte = (account: number): void => {
    const budget = limiter.createReadBudget(toGroupedCaller(SUBJECT_GROUP, String(account)));
    budget.check();
    budget.spend(2 ** 20);
  };
  const readAtOnce = (): void => {
    for (let account = 0; account < 100; account++) readMebibyte(account);
  };
  expect(readAtOnce).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
  await nextTurn();
  expect(() => readMebibyte(0)).not.toThrow();
});
