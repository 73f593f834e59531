import type { World } from '../../../simulator/world.ts';
import type { RumeurError } from '../../../src/model/base/errors.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { OpResultRow } from '../../../src/model/consensus/leader-command-types.ts';
import type {
  TransactionOutcome,
  TransactionPlan,
} from '../../../src/model/transactions/transaction-types.ts';
import { Violation } from '../violation.ts';
import {
  isStrictlySerializable,
  type ModelAccess,
  type ModelState,
  type ModelTransaction,
  type ModelValue,
} from './serializable.ts';

export interface TransactionKey {
  readonly bucket: BucketName;
  readonly key: string;
}

/** A key never has the same value twice during a seed, so the model compares values instead of versions. */
export interface KeyReading extends TransactionKey {
  readonly version: string | null;
  readonly value: ModelValue;
}

export interface ClientRequest {
  readonly checks: readonly KeyReading[];
  readonly ops: TransactionPlan['ops'];
  /** Delays the prepare step of one bucket, to widen a race that random delays rarely produce. */
  readonly late?: { readonly bucket: BucketName; readonly ms: number } | undefined;
}

/** The state in which one seed leaves the cluster to the next. */
export interface AuditedState {
  readonly values: ModelState;
  /** The commit index of each bucket. */
  readonly indexes: ReadonlyMap<BucketName, number>;
  /** The single writes whose outcome is unknown. A partition can delay one past the audit (seed 37,750). */
  readonly delayed?: readonly ModelTransaction[];
}

interface RecordedRequest extends ClientRequest {
  readonly begin: number;
  end: number;
  outcome?: TransactionOutcome;
  mayHaveCommitted: boolean;
}

/** The errors that promise that an attempt wrote nothing. */
const NO_EFFECT = ['KEY_LOCKED', 'TRANSACTION_ABORTED', 'NOT_LEADER', 'OVERLOADED', 'TIMEOUT'];

export const formatKey = ({ bucket, key }: TransactionKey): string => `${bucket}/${key}`;

/** The requests of one seed, with the outcomes that their callers saw. */
export class TransactionHistory {
  readonly #world: World;
  readonly #start: AuditedState;
  readonly #requests: RecordedRequest[] = [];

  constructor(world: World, start: AuditedState) {
    this.#world = world;
    this.#start = start;
  }

  getStartIndex(bucket: BucketName): number {
    return this.#start.indexes.get(bucket) ?? 0;
  }

  /** Records a request. The caller must pass the outcome of every attempt to the returned function. */
  begin(request: ClientRequest): (outcome: TransactionOutcome | RumeurError) => void {
    const begin = this.#world.now;
    const recorded: RecordedRequest = { ...request, begin, end: Infinity, mayHaveCommitted: false };
    this.#requests.push(recorded);
    return (outcome) => {
      if (!(outcome instanceof Error)) {
        recorded.outcome ??= outcome;
        recorded.end = Math.min(recorded.end, this.#world.now);
      } else if (outcome.code === 'OUTCOME_UNKNOWN') {
        recorded.mayHaveCommitted = true;
      } else if (!NO_EFFECT.includes(outcome.code)) {
        throw new Violation('unexpected error', outcome.message);
      }
    };
  }

  addRead(begin: number, reading: KeyReading): void {
    const end = this.#world.now;
    this.#requests.push({
      begin,
      end,
      checks: [reading],
      ops: [],
      outcome: { rows: [] },
      mayHaveCommitted: true,
    });
  }

  /** See `AuditedState.delayed`. */
  listUnknownWrites(): ModelTransaction[] {
    return this.#requests
      .filter(({ outcome, checks, ops }) => !outcome && checks.length === 0 && ops.length === 1)
      .flatMap(toModel);
  }

  /** @throws Violation unless the history is strictly serializable */
  check(): void {
    const { values, delayed = [] } = this.#start;
    const history = [...delayed, ...this.#requests.flatMap(toModel)];
    if (isStrictlySerializable(values, history)) return;
    const lines = [values, ...history].map((line) => JSON.stringify(line));
    throw new Violation('not serializable', lines.join('\n'));
  }
}

function toModel({
  begin,
  end,
  checks,
  ops,
  outcome,
  mayHaveCommitted,
}: RecordedRequest): ModelTransaction[] {
  if (outcome && 'failed' in outcome) {
    // Each bucket evaluates its checks at its own instant, and names all that fail.
    const buckets = new Set(outcome.failed.map((i) => checks[i]?.bucket));
    return [...buckets].map((bucket) => {
      const accesses = checks.flatMap(({ value, ...check }, i): ModelAccess[] => {
        const key = formatKey(check);
        if (check.bucket !== bucket) return [];
        return [outcome.failed.includes(i) ? { key, isNot: value } : { key, is: value }];
      });
      return { begin, end, accesses };
    });
  }
  if (!outcome && !mayHaveCommitted) return [];
  const accesses = [
    ...checks.map((check) => ({ key: formatKey(check), is: check.value })),
    ...ops.flatMap((op, i) => listAccesses(op, outcome?.rows[i])),
  ];
  // The expiry of a value is a delete that may happen at any time.
  const expiries = ops.flatMap((op): ModelTransaction[] => {
    if (op.expiresAt === undefined || !('value' in op)) return [];
    const key = formatKey(op);
    const remove = [
      { key, is: Number(op.value) },
      { key, set: null },
    ];
    return [{ begin, end: Infinity, accesses: remove }];
  });
  return [{ begin, end, accesses }, ...expiries];
}

function listAccesses(op: ClientRequest['ops'][number], row: OpResultRow | undefined): ModelAccess[] {
  const key = formatKey(op);
  const accesses: ModelAccess[] = [];
  if (row?.found) accesses.push({ key, isNot: null });
  else if (row) accesses.push({ key, is: null });
  if ('increment' in op) accesses.push({ key, add: op.increment, sum: row?.sum });
  else if (op.value === null) accesses.push({ key, set: null });
  else accesses.push({ key, set: Number(op.value) });
  return accesses;
}
