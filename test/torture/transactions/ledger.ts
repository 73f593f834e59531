/** The bank's accounts, and the check of a finished run. */
import type { ReportLine } from '../leader/report.ts';

export const BUCKETS = ['default', 'eu', 'us'] as const;
export const OPENING_BALANCE = 1000;

export interface BankKey {
  readonly bucket: string;
  readonly key: string;
}

export const ACCOUNTS: readonly BankKey[] = BUCKETS.flatMap((bucket) =>
  [1, 2, 3].map((number) => ({ bucket, key: `${bucket}-${number}` })),
);
export const TOTAL = ACCOUNTS.length * OPENING_BALANCE;

export interface BankTransfer {
  readonly id: string;
  readonly from: BankKey;
  readonly to: BankKey;
  readonly amount: number;
  /** `rejected` means that every attempt failed with an error that promises no effect. */
  outcome: 'acknowledged' | 'rejected' | 'unknown';
}

/** A transfer increments one receipt beside each account, so each receipt counts how often it was applied. */
export const listReceipts = ({ id, from, to }: BankTransfer): [debit: BankKey, credit: BankKey] => [
  { bucket: from.bucket, key: `${id}:debit` },
  { bucket: to.bucket, key: `${id}:credit` },
];

export interface Ledger {
  readonly transfers: readonly BankTransfer[];
  /** The sum of all accounts in each consistent read. */
  readonly totals: readonly number[];
  /** The final accounts and receipts, by key. */
  readonly values: ReadonlyMap<string, number | undefined>;
}

const ALLOWED_COUNTS = { acknowledged: [1], rejected: [0], unknown: [0, 1] };

export function checkLedger({ transfers, totals, values }: Ledger): ReportLine[] {
  const problems: string[] = [];
  const balances = new Map(ACCOUNTS.map(({ key }) => [key, OPENING_BALANCE]));
  const add = ({ key }: BankKey, amount: number): unknown =>
    balances.set(key, (balances.get(key) ?? 0) + amount);
  const counts = { acknowledged: 0, rejected: 0, unknown: 0, appliedUnknown: 0 };
  for (const transfer of transfers) {
    const { id, from, to, amount, outcome } = transfer;
    const [debits = 0, credits = 0] = listReceipts(transfer).map(({ key }) => values.get(key));
    if (debits !== credits || !ALLOWED_COUNTS[outcome].includes(debits)) {
      problems.push(`the ${outcome} transfer ${id} has ${debits} debits and ${credits} credits`);
    }
    add(from, -amount * debits);
    add(to, amount * credits);
    counts[outcome]++;
    if (outcome === 'unknown' && debits > 0) counts.appliedUnknown++;
  }
  for (const [key, balance] of balances) {
    if (values.get(key) !== balance) {
      problems.push(`${key} holds ${values.get(key)}, but its receipts add up to ${balance}`);
    }
  }
  const correctReads = totals.filter((total) => total === TOTAL).length;
  return [
    {
      text: `transfers ${transfers.length}: ${counts.acknowledged} acknowledged, ${counts.rejected} rejected, ${counts.unknown} unknown (${counts.appliedUnknown} of them applied)`,
      isWrong: counts.acknowledged === 0,
    },
    {
      text: `consistent reads of all accounts ${totals.length}: ${correctReads} with the total ${TOTAL}`,
      isWrong: totals.length === 0 || correctReads < totals.length,
    },
    { text: `wrong receipts and balances ${problems.length}` },
    ...problems.map((text) => ({ text, isWrong: true })),
  ];
}
