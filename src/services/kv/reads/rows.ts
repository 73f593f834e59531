import { Buffer } from 'node:buffer';
import type { Cell } from '../../../model/cell.ts';
import { LayeredSet } from '../../../model/consensus/set-layers.ts';
import type { Entry } from '../../../model/entry.ts';
import { type ReadClock, getExpiry, findLastExpiry, filterVisible } from '../../../model/ttl.ts';
import { FrameEntry } from '../../../protocol/frame/frame.ts';
import { withoutRestoredCopies } from '../../../model/policies/without-restored-copies.ts';
import type { Policy } from '../../../model/policies/policy.ts';
import { dotToText } from '../../../model/vector/dot.ts';
import { measureValueBytes } from '../../../model/base/stored-value.ts';
import type { RawPutOp } from '../../../model/write-op.ts';
import { getChangeTime } from '../../../model/patch-versions.ts';
import { stampMillis, stampToText } from '../../../model/timestamp.ts';
import type { OpResult } from '../../../replica/core/inputs-and-effects.ts';
import type { Row, WriteResult } from '../../../contract/types/rows.ts';

/** The value that a read of a key returns, together with the newest write that contributes to the value. */
export interface VisibleValue {
  /** JSON text. */
  readonly value: string;
  readonly entry: Entry;
  /** The number of concurrent values. It is 1 if the policy merges them. */
  readonly siblings: number;
  /** The expiry time in milliseconds since 1970, or `Infinity`. */
  readonly expiresAt: number;
}

/**
 * Returns the current value of a key, or `undefined` if the key has none. Do not use this function for sets,
 * because each set member is stored under a separate store key.
 */
export function readVisibleValue(policy: Policy, cell: Cell, now: ReadClock): VisibleValue | undefined {
  const visible = filterVisible(policy.resolve(cell), now);
  const entry = visible.at(-1);
  if (!entry) return undefined;
  if (policy.aggregate) {
    return {
      value: policy.aggregate.combine(visible, cell),
      entry,
      siblings: 1,
      expiresAt: findLastExpiry(visible),
    };
  }
  const siblings = withoutRestoredCopies(visible).length;
  return { value: entry.value as string, entry, siblings, expiresAt: getExpiry(entry) };
}

/** Whether a listing shows the key. */
export const isListed = (policy: Policy, cell: Cell, now: ReadClock): boolean =>
  readVisibleMetadata(policy, cell, now) !== undefined;

/** The same as `readVisibleValue`, without the value. */
export function readVisibleMetadata(policy: Policy, cell: Cell, now: ReadClock): VisibleValue | undefined {
  const visible = filterVisible(policy.resolve(cell), now);
  const entry = visible.at(-1);
  const siblings = policy.keepsSiblings ? withoutRestoredCopies(visible).length : 1;
  return entry && { value: '', entry, siblings, expiresAt: findLastExpiry(visible) };
}

/**
 * Returns the size of the value in bytes if it exceeds `maxBytes`, and `undefined` otherwise. The value is
 * not read from the disk. Counters never count as oversized, because clients receive the computed total
 * instead of the stored data.
 */
export function measureOversizedValue(
  policy: Policy,
  entry: Entry,
  maxBytes: number | undefined,
): number | undefined {
  if (maxBytes === undefined || policy.aggregate) return undefined;
  const bytes = measureValue(entry);
  return bytes > maxBytes ? bytes : undefined;
}

type KeyAndValue = Pick<RawPutOp, 'key' | 'value'>;

export const measureValue = (entry: KeyAndValue): number =>
  entry instanceof FrameEntry || entry instanceof LayeredSet
    ? entry.valueBytes
    : measureValueBytes(entry.value ?? '');

/** Returns the size of the keys and values in bytes, without reading a value from the disk. */
export const measureEntries = (entries: readonly KeyAndValue[]): number =>
  entries.reduce((total, entry) => total + Buffer.byteLength(entry.key) + measureValue(entry), 0);

/** Like `measureEntries` for the entries of one key, which counts once. Returns 0 if there are none. */
export function measureCell(cell: Cell): number {
  const keyBytes = Buffer.byteLength(cell[0]?.key ?? '');
  return cell.reduce((total, entry) => total + measureValue(entry), keyBytes);
}

/**
 * Decodes the value of one write according to the bucket's policy. For a counter, the result is the sum of
 * all increments that have the same writer id as this write.
 */
export const decodeWriteValue = (policy: Policy, { value }: Pick<Entry, 'value'>): string | null =>
  policy.aggregate && value ? policy.aggregate.decodeWrite(value) : value;

export const toRow = (key: string, value: string, entry: Entry): Row => ({
  key,
  value,
  ...formatWriteId(entry),
});

/**
 * Sets `writtenAt` in a new row, and returns that row. A renewal keeps the time of the write that it renews. This
 * may read the entry's frame from the disk.
 */
export function setWrittenAt<T extends object>(
  row: T,
  policy: Policy,
  entry: Entry,
): T & Pick<Row, 'writtenAt'> {
  const dated: T & { writtenAt?: number } = row;
  const writtenAt = getWrittenAt(policy, entry);
  if (writtenAt !== undefined) dated.writtenAt = writtenAt;
  return dated;
}

function getWrittenAt(policy: Policy, entry: Entry): number | undefined {
  // The timestamps of a leader bucket are log positions.
  if (policy.usesConsensus) return entry.meta?.writtenAt;
  return policy.hasAmendments ? getChangeTime(entry) : stampMillis(entry.stamp);
}

/** Like `setWrittenAt`. It also adds a copy of the entry's tags, and marks an ephemeral value. */
export function addMetadata<T extends object>(
  row: T,
  policy: Policy,
  entry: Entry,
): T & Pick<Row, 'writtenAt' | 'tags' | 'ephemeral'> {
  const { meta } = entry;
  const dated = setWrittenAt(row, policy, entry);
  const tagged = meta?.tags ? { ...dated, tags: [...meta.tags] } : dated;
  return meta?.owner ? { ...tagged, ephemeral: true } : tagged;
}

/** Estimates the size of a row's tags. Used to enforce the byte limit on one page of scan results. */
export const measureTags = ({ tags }: Pick<Row, 'tags'>): number => tags?.join().length ?? 0;

export const measureRow = (row: Row): number =>
  Buffer.byteLength(row.key) + Buffer.byteLength(row.value) + measureTags(row);

/** The version and timestamp of a write as text. */
export const formatWriteId = (
  entry: Pick<Entry, 'writerId' | 'seq' | 'stamp'>,
): { version: string; timestamp: string } => ({
  version: dotToText(entry),
  timestamp: stampToText(entry.stamp),
});

const toWriteResult = ({ found, entry }: OpResult): WriteResult =>
  entry ? { found, version: dotToText(entry), timestamp: stampToText(entry.stamp) } : { found };

export const toWriteResults = (results: readonly OpResult[]): WriteResult[] => results.map(toWriteResult);
