import { expect, test } from '@jest/globals';
import { ACCOUNTS, type BankTransfer, checkLedger, OPENING_BALANCE, TOTAL } from './ledger.ts';

const from = { bucket: 'eu', key: 'eu-1' };
const to = { bucket: 'us', key: 'us-1' };

interface TransferRun {
  outcome: BankTransfer['outcome'];
  debits: number;
  credits: number;
  /** The amount that is missing from the credited account. */
  lost?: number;
  /** The total that the second read saw. */
  total?: number;
}

/** Checks a run in which transfer `a` was correct, and transfer `b` was applied as often as given. */
function isWrong({ outcome, debits, credits, lost = 0, total = TOTAL }: TransferRun) {
  const values = new Map([
    ...ACCOUNTS.map(({ key }) => [key, OPENING_BALANCE] as const),
    ...Object.entries({ 'a:debit': 1, 'a:credit': 1, 'b:debit': debits, 'b:credit': credits }),
    [from.key, OPENING_BALANCE - 5 - 7 * debits],
    [to.key, OPENING_BALANCE + 5 + 7 * credits - lost],
  ]);
  const transfers: BankTransfer[] = [
    { id: 'a', from, to, amount: 5, outcome: 'acknowledged' },
    { id: 'b', from, to, amount: 7, outcome },
  ];
  return checkLedger({ transfers, totals: [TOTAL, total], values }).some((line) => line.isWrong);
}

test.each([
  ['acknowledged', 1],
  ['rejected', 0],
  ['unknown', 0],
  ['unknown', 1],
] as const)('accepts a transfer that is %s and applied %d times', (outcome, count) => {
  expect(isWrong({ outcome, debits: count, credits: count })).toBe(false);
});

test.each<[string, TransferRun]>([
  ['a lost transfer', { outcome: 'acknowledged', debits: 0, credits: 0 }],
  ['a repeated transfer', { outcome: 'acknowledged', debits: 2, credits: 2 }],
  ['a rejected transfer that was applied', { outcome: 'rejected', debits: 1, credits: 1 }],
  ['half a transfer', { outcome: 'unknown', debits: 1, credits: 0 }],
  ['a lost update of a balance', { outcome: 'acknowledged', debits: 1, credits: 1, lost: 5 }],
  ['a read with another total', { outcome: 'acknowledged', debits: 1, credits: 1, total: TOTAL - 7 }],
])('detects %s', (_, run) => {
  expect(isWrong(run)).toBe(true);
});
