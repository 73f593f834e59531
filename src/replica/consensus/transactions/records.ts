/* The records that transactions keep in a leader bucket. See docs/internals/consensus.md. */
import * as z from 'zod';
import { createReadTest, type ReadSet } from '../../../model/base/key-range.ts';
import { MAX_TRANSACTION_ITEMS } from '../../../model/base/list-limits.ts';
import { isInternalRecordKey } from '../../../model/idempotency-record-keys.ts';
import { RESERVED_PREFIX } from '../../../model/policies/leader.ts';
import {
  type PendingTransaction,
  type TransactionHeader,
} from '../../../model/transactions/transaction-types.ts';
import { boundedList, createHeaderSchema } from '../../../protocol/forwarded-command-codec.ts';
import type { GroupContext } from '../group-context.ts';
import { createParser } from '../system-keys.ts';
import type { LockedKeys } from './key-locks.ts';

/** A slot number follows the prefix. Slots are reused, so transactions leave a bounded number of tombstones. */
export const SLOT_PREFIX = `${RESERVED_PREFIX}txn:`;
export const FENCE_KEY = `${RESERVED_PREFIX}txn-fence`;
/** This key exists once the deletion of the bucket has begun (rule "seal before delete"). */
export const SEAL_KEY = `${RESERVED_PREFIX}txn-seal`;
const MAX_FENCED_IDS = 64;

/** The write that an op evaluated to. A commit only copies it into the log, and therefore cannot fail. */
interface PreparedWrite {
  readonly key: string;
  readonly value: string | null;
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly writtenAt?: number | undefined;
}

/** A prepare record, or the decision to commit that replaces it at the decider. A decision locks no keys. */
export interface TransactionRecord extends LockedKeys {
  readonly header: TransactionHeader;
  readonly state: PendingTransaction['state'];
  readonly writes: readonly PreparedWrite[];
}

export interface StoredTransaction {
  /** The key of the record. */
  readonly slot: string;
  readonly bytes: number;
  readonly record: TransactionRecord;
}

const parseRecord = createParser<TransactionRecord>(() => {
  // The keys of the checks and of the ops, and the idempotency key.
  const keys = boundedList(z.string(), 2 * MAX_TRANSACTION_ITEMS + 1);
  const write = z.object({
    key: z.string(),
    value: z.string().nullable(),
    expiresAt: z.number().optional(),
    tags: z.array(z.string()).optional(),
    writtenAt: z.number().optional(),
  });
  return z.object({
    header: createHeaderSchema(),
    state: z.enum(['prepared', 'committed']),
    exclusive: keys,
    shared: keys,
    writes: boundedList(write, MAX_TRANSACTION_ITEMS),
  });
});

/** Returns the committed records in the local store. */
export function readRecords({ core, log }: GroupContext): StoredTransaction[] {
  const stored: StoredTransaction[] = [];
  for (const [entry] of core.view.cells(log.bucket.name, { prefix: SLOT_PREFIX })) {
    if (!entry?.value) continue;
    const record = parseRecord(entry);
    if (record) stored.push({ slot: entry.key, bytes: entry.value.length, record });
  }
  return stored;
}

/** Returns one key of each prepare record in the local store whose writes could change the result of a read. */
export function findPreparedKeys(context: GroupContext, readSet: ReadSet): string[] {
  const records = readRecords(context);
  if (records.length === 0) return [];
  const mayRead = createReadTest(readSet);
  const tag = 'range' in readSet ? readSet.range.tag : undefined;
  const changesResult = ({ key, tags }: PreparedWrite): boolean => {
    if (!mayRead(key)) return false;
    if (tag === undefined || tags?.includes(tag)) return true;
    // The write may take the tag from its key.
    const cell = context.core.view.get(context.log.bucket.name, key);
    return cell.some(({ meta }) => meta?.tags?.includes(tag));
  };
  return records.flatMap(({ record }) => record.writes.find(changesResult)?.key ?? []);
}

/** Returns the index of the last write that has added, changed or deleted a record in the local store. */
export function readLastRecordIndex({ core, log }: GroupContext): number {
  const entries = [...core.view.cells(log.bucket.name, { prefix: SLOT_PREFIX })].flat();
  return entries.reduce((last, { seq }) => Math.max(last, seq), 0);
}

export const describeRecord = (
  { log }: GroupContext,
  { header, state, exclusive, shared }: TransactionRecord,
): PendingTransaction => ({
  ...header,
  bucket: log.bucket.name,
  state,
  lockedKeys: exclusive.filter((key) => !isInternalRecordKey(key)).length + shared.length,
});

type FencedAttempt = Pick<TransactionHeader, 'id' | 'startedAt'>;

/** The transactions that recovery aborted before the decider had prepared them (rule "fence"). */
export interface TransactionFence {
  readonly attempts: readonly FencedAttempt[];
  /** The latest start time that was dropped from `attempts` (rule "watermark"). */
  readonly watermark?: number;
}

export const parseFence = createParser<TransactionFence>(() =>
  z.object({
    attempts: boundedList(z.object({ id: z.string(), startedAt: z.number() }), MAX_FENCED_IDS),
    watermark: z.number().exactOptional(),
  }),
);

export function isFenced(
  { attempts, watermark }: TransactionFence,
  { id, startedAt }: FencedAttempt,
): boolean {
  // The attempt may have been dropped from the list. Refusing a prepare is always safe.
  if (watermark !== undefined && startedAt <= watermark) return true;
  return attempts.some((attempt) => attempt.id === id);
}

/** Adds an attempt that is not fenced yet. All listed attempts therefore start at or after the watermark. */
export function extendFence(fence: TransactionFence, { id, startedAt }: FencedAttempt): TransactionFence {
  const attempts = [...fence.attempts, { id, startedAt }].sort((a, b) => a.startedAt - b.startedAt);
  if (attempts.length <= MAX_FENCED_IDS) return { ...fence, attempts };
  const oldest = attempts.shift() as FencedAttempt;
  return { attempts, watermark: oldest.startedAt };
}
