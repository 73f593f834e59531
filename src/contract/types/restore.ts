/* The entries of a restore request, and the report in its reply. */
import type { WriterTotal } from '../../model/write-op.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import type { ValueLimits } from '../json-validation.ts';

/** One value of a key. A key with siblings has several entries, oldest first. */
export interface RestoreEntry {
  /** For a member of a set: the key, U+0000 and the member. */
  readonly key: string;
  /** The stored text. For a counter, it is the sum. For a member of a set, it is `true`. */
  readonly value: string;
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  /** For a counter: the totals that the sum includes. They must not count again if they arrive later. */
  readonly totals?: readonly WriterTotal[] | undefined;
}

/**
 * The reasons why a restore skips a key: it has a different value and `replace` is off, its value in the
 * backup has expired, it is ephemeral in the backup or at the peer, its policy forbids changing it, or
 * concurrent writes have made its counter or its siblings larger than one write can be.
 */
const SKIP_REASONS = ['exists', 'expired', 'ephemeral', 'immutable', 'oversized'] as const;
export const RESTORE_OUTCOMES = ['created', 'replaced', 'deleted', 'unchanged', ...SKIP_REASONS] as const;
export type RestoreOutcome = (typeof RESTORE_OUTCOMES)[number];

/** The number of keys with each outcome, and a few of these keys. */
export type RestoreReport = Partial<Record<RestoreOutcome, { count: number; examples: string[] }>>;

const MAX_EXAMPLES = 3;

/** Adds keys to a report, and keeps the first of them as examples. */
export function addOutcome(
  report: RestoreReport,
  outcome: RestoreOutcome,
  keys: readonly string[],
  count = keys.length,
): void {
  report[outcome] ??= { count: 0, examples: [] };
  const row = report[outcome];
  row.count += count;
  if (row.examples.length < MAX_EXAMPLES) row.examples = [...row.examples, ...keys].slice(0, MAX_EXAMPLES);
}

export function addOutcomes(report: RestoreReport, more: RestoreReport): void {
  for (const outcome of RESTORE_OUTCOMES) {
    const row = more[outcome];
    if (row) addOutcome(report, outcome, row.examples, row.count);
  }
}

export interface RestoreLimits extends ValueLimits {
  /** The maximum number of concurrent values of one key. */
  readonly siblings: number;
}

export interface RestoreResult {
  readonly outcomes: RestoreReport;
  /** Set if `prune` stopped at this key. The caller must send the rest of the range again. */
  readonly after?: string;
}

/** The reply of `checkRestore`. Its schema in `services/restore` describes the fields. */
export interface RestoreCheck {
  readonly cluster: string;
  readonly policy: PolicyName;
  readonly limits: RestoreLimits;
  readonly now: number;
  readonly isCaughtUp?: boolean;
  readonly unreachable: number;
  readonly shards?: number;
}
