/* The content of an idempotency record. Leader buckets and all other buckets use the same format. */
import * as z from 'zod';
import { type ErrorCode, invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { NO_TTL } from '../../model/base/time-units.ts';
import type { OpResultRow, LeaderOp } from '../../model/consensus/leader-command-types.ts';
import type { Entry } from '../../model/entry.ts';
import { hashText, RECORD_TTL_MS } from '../../model/idempotency-record-keys.ts';
import { buildMeta } from '../../model/entry-metadata.ts';
import { isBaseOutdated } from '../../model/base/change-fields.ts';
import type { LocalOp } from '../../model/write-op.ts';
import type { WriteContent } from '../../model/policies/policy.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { TransactionVerdict } from '../../model/transactions/transaction-types.ts';
import { createResultRowsSchema, createVerdictSchema } from '../../protocol/forwarded-command-codec.ts';

/**
 * The error codes that are caused by the request itself or by the stored data, and are therefore recorded.
 * All other errors are transient and are not recorded.
 */
const FINAL_CODES = [
  'ARGUMENT_INVALID',
  'PRECONDITION_FAILED',
  'OUT_OF_BOUNDS',
  'NOT_FOUND',
  'EXISTS',
  'UNSUPPORTED_BY_POLICY',
  'INVALID_STATE',
  'KEY_INVALID',
  'VALUE_INVALID',
  'TOO_LARGE',
] as const satisfies readonly ErrorCode[];

/** One result for each op of a request, or the rejection of the whole request. */
export type RecordedOutcome = readonly OpResultRow[] | RumeurError;

export interface IdempotencyRecord {
  /** See `fingerprintRequest`. */
  readonly fingerprint: string;
  readonly outcome: RecordedOutcome;
  /** Present if the request was a transaction. `outcome` is then empty. */
  readonly transaction?: { readonly id: string; readonly verdict: TransactionVerdict } | undefined;
}

/**
 * Returns whether an error is final. A final error is recorded, and every retry of the request gets the same
 * error.
 */
export const isFinalRejection = (error: unknown): error is RumeurError =>
  error instanceof RumeurError &&
  (FINAL_CODES as readonly ErrorCode[]).includes(error.code) &&
  !isBaseOutdated(error);

/**
 * Hashes everything that the client asked for: keys, values, conditions, contexts, tags and TTLs. A retry has
 * the same fingerprint at every peer and at any time.
 */
export const fingerprintRequest = (ops: readonly (LocalOp | LeaderOp)[]): string =>
  hashText(JSON.stringify(ops.map(listFields), encodeField));

/** The fields of an op that may differ between retries. So does an `expiresAt` that this peer computed from a TTL. */
const FIELDS_OF_ATTEMPT: ReadonlySet<string> = new Set(['causes', 'maxBytes', 'base']);

/** Lists the fields of an op for the fingerprint. */
function listFields(op: LocalOp | LeaderOp): unknown[] {
  const fields = Object.entries(op).filter(([name, value]) => {
    if (value === undefined || FIELDS_OF_ATTEMPT.has(name)) return false;
    if (name === 'ttlMs' && value === NO_TTL) return false;
    const isComputedExpiry = name === 'expiresAt' && 'ttlMs' in op;
    return !isComputedExpiry;
  });
  return fields.sort(([a], [b]) => (a < b ? -1 : 1));
}

function encodeField(_name: string, value: unknown): unknown {
  if (value instanceof VersionVector) return [...value.hash()];
  return typeof value === 'bigint' ? String(value) : value;
}

/**
 * Encodes an idempotency record as the content of a stored entry.
 * @param now the wall-clock time, corrected for this peer's offset from the cluster, in milliseconds since
 *   1970
 */
export function encodeRecord(
  { fingerprint, outcome, transaction }: IdempotencyRecord,
  now: number,
): WriteContent {
  const stored =
    outcome instanceof RumeurError
      ? { fingerprint, error: outcome.toBody() }
      : { fingerprint, rows: outcome, transaction };
  return { value: JSON.stringify(stored), meta: buildMeta(now + RECORD_TTL_MS) };
}

const schema = z.lazy(() => {
  const error = z.object({
    code: z.enum(FINAL_CODES),
    message: z.string(),
    hint: z.string().exactOptional(),
    details: z.record(z.string(), z.unknown()).exactOptional(),
  });
  const transaction = z.object({ id: z.string(), verdict: createVerdictSchema() }).optional();
  return z.union([
    z.object({ fingerprint: z.string(), rows: createResultRowsSchema(), transaction }),
    z.object({ fingerprint: z.string(), error }),
  ]);
});

/**
 * Decodes and validates an idempotency record, which may have come from another peer. Returns `undefined` if
 * the record is missing or invalid.
 */
export function decodeRecord(entry: Entry | undefined): IdempotencyRecord | undefined {
  const json = entry?.value ?? 'null';
  const stored = schema.safeParse(JSON.parse(json)).data;
  if (!stored) return undefined;
  if ('rows' in stored) {
    return { fingerprint: stored.fingerprint, outcome: stored.rows, transaction: stored.transaction };
  }
  const { code, message } = stored.error;
  return { fingerprint: stored.fingerprint, outcome: new RumeurError(code, message, stored.error) };
}

/** Whether a record keeps the text of an error, which can name a key. Other records keep only versions and numbers. */
export function storesErrorMessage(entry: Entry): boolean {
  const record = decodeRecord(entry);
  if (record?.outcome instanceof RumeurError) return true;
  return record?.transaction !== undefined && 'invalid' in record.transaction.verdict;
}

export const createKeyReusedError = (): RumeurError =>
  invalidArgument(
    'this idempotency key was already used for a different request',
    'use a new key for each write; a retry must repeat the same keys, values, conditions, tags and TTL',
  );
