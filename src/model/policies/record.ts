import { RumeurError } from '../base/errors.ts';
import type { WriterId } from '../base/ids.ts';
import { MAX_VALUE_BYTES, measureValueBytes } from '../base/stored-value.ts';
import { type Cell, getCellKey } from '../cell.ts';
import { compareWrites, type Entry } from '../entry.ts';
import { isInternalRecordKey } from '../idempotency-record-keys.ts';
import { checkPatchedSize } from '../patch.ts';
import { createStamp, type Stamp, STAMP_ZERO, stampMillis } from '../timestamp.ts';
import { hasValue } from '../ttl.ts';
import type { InvalidateOp, LocalOp, PatchOp, PutOp } from '../write-op.ts';
import { createAdmit } from './causal-merge.ts';
import { lww } from './lww.ts';
import { patchRecord } from './patch-record.ts';
import {
  asPut,
  BASIC_CAPABILITIES,
  type Policy,
  type RecordContext,
  rejectContext,
  type WriteContent,
  type WriterState,
} from './policy.ts';
import {
  formatDeletes,
  formatRecord,
  isBuiltOn,
  parseRecord,
  readCreationTime,
  readState,
  type StoredRecord,
  toFingerprint,
  toStoredRecord,
} from './record-codec.ts';
import { deleteState, includesState, mergeStates, NO_RECORD, type RecordState } from './record-state.ts';
import {
  findTimeAfter,
  maxTime,
  NEVER,
  type RecordTime,
  toLatestTime,
  toRecordTime,
  toStamp,
} from './record-time.ts';
import {
  forgetOldRemovals,
  MIN_KEPT_REMOVALS,
  parseObject,
  setRecord,
  toChanges,
  touchRecord,
} from './record-writes.ts';
import { mergeCell, readStates, resolveRecord } from './resolve-record.ts';
import { checkFieldCount } from '../base/check-field-count.ts';

const MAX_BYTES_PER_CHARACTER = 3;

/** A local write of one key. */
interface RecordWrite {
  readonly key: string;
  readonly cell: Cell;
  /** Whether the key has an unexpired record. */
  readonly exists: boolean;
  readonly now: RecordTime;
  readonly context: RecordContext;
}

/**
 * Stores JSON objects, and merges concurrent writes for each top-level field. Each write holds the whole record, so
 * a cell has several entries only after a conflict, and only until a peer writes their merge. See "Records" in
 * docs/internals/replication.md.
 */
export const record: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'record',
  features: new Set(['metadata', 'patches']),
  canExpire: true,
  mergesFields: true,
  superseder: 'newer',
  resolve: resolveRecord,
  admit: createAdmit(supersedes),
  findMergeOp: (cell) => (cell.length > 1 ? toCreationInvalidation(getCellKey(cell), STAMP_ZERO) : undefined),
  getRuleStamp,

  prepare(cell, op, writer, visible = resolveRecord(cell).filter(hasValue)) {
    if (isInternalRecordKey(op.key)) return lww.prepare(cell, op, writer);
    const write = startWrite(op.key, cell, visible.length > 0, writer);
    return finishWrite(prepareOp(write, op), cell, writer);
  },

  erase(cell, selected, { before, tag }, writer) {
    if (tag !== undefined && !hasEarlierTag(cell, tag, before)) return undefined;
    const write = startWrite(getCellKey(cell), cell, true, writer);
    return finishWrite(deleteCreatedUpTo(write, findLastCreation(selected)), cell, writer);
  },

  // The times in the value decide every conflict, so the write keeps them.
  rewrite: ({ value, meta, stamp }) => ({ value, meta, above: stamp }),
};

/** Returns an op that deletes the records of a key that were created up to `stamp`, and merges the others. */
export const toCreationInvalidation = (key: string, stamp: Stamp): InvalidateOp => ({
  key,
  invalidates: { stamp, writerId: '' as WriterId, seq: 0 },
});

export function isCreatedUpTo({ value }: Entry, stamp: Stamp): boolean {
  const createdAt = readCreationTime(value);
  return createdAt !== undefined && createdAt <= toLatestTime(stamp);
}

function getRuleStamp(entry: Entry, isByTag: boolean): Stamp {
  const time = isByTag ? parseRecord(entry)?.tagsTime : readCreationTime(entry.value);
  return time ? toStamp(time) : entry.stamp;
}

/** A late change repeats the tags that its writer knew, and another write may have replaced them. */
function hasEarlierTag(cell: Cell, tag: string, before: Stamp): boolean {
  // The tags of a record that was created after the rule must not protect the erased one.
  const earlier = cell.filter((entry) => !hasValue(entry) || getRuleStamp(entry, false) < before);
  const { content } = mergeCell(earlier);
  if (!content?.tags.text) return false;
  const tags = JSON.parse(content.tags.text) as string[];
  return tags.includes(tag) && toStamp(content.tags.time) < before;
}

const findLastCreation = (entries: Cell): RecordTime =>
  entries.map(({ value }) => readCreationTime(value) ?? NEVER).reduce(maxTime, NEVER);

function startWrite(key: string, cell: Cell, exists: boolean, writer: WriterState): RecordWrite {
  const context = writer.records as RecordContext;
  return { key, cell, exists, now: toRecordTime(context.stamp, writer.writerId), context };
}

function finishWrite(
  content: WriteContent | undefined,
  cell: Cell,
  writer: WriterState,
): WriteContent | undefined {
  // Other peers may still hold a tombstone that this peer has collected, and the write must supersede it.
  const above = cell.at(-1)?.stamp ?? writer.droppedUpTo;
  return content && { value: content.value, meta: content.meta, above };
}

function supersedes(later: Entry, earlier: Entry): boolean {
  // A delta sends the newest writes first, so only this order lets a write arrive before those that it supersedes.
  if (compareWrites(later, earlier) <= 0) return false;
  if (isBuiltOn(later.value ?? '', earlier)) return true;
  const earlierState = readState(earlier);
  // It is an internal key, or an entry of a repair listing, which has no content.
  if (!earlierState) return true;
  const laterState = readState(later);
  return laterState !== undefined && includesState(laterState, earlierState);
}

function prepareOp(write: RecordWrite, op: LocalOp): WriteContent | undefined {
  if ('invalidates' in op) return prepareInvalidation(write, op);
  if ('patch' in op) return preparePatch(write, op);
  if ('touch' in op) {
    return write.exists ? encode(write, touchRecord(readRecord(write), op.expiresAt, write.now)) : undefined;
  }
  const put = asPut(op);
  rejectContext(put);
  return put.value === null ? prepareDelete(write, put) : prepareSet(write, put, put.value);
}

function prepareSet(write: RecordWrite, op: PutOp, value: string): WriteContent {
  const fields = parseObject(op.key, value);
  return encode(write, setRecord(readStateToSet(write), op, fields, write.now));
}

/** A new record deletes its predecessor, of which other peers may still hold or send changes. */
function readStateToSet({ key, cell, exists, context }: RecordWrite): RecordState {
  if (exists) return mergeCell(cell);
  const state = cell.length > 0 ? mergeCell(cell) : NO_RECORD;
  const removedUpTo = context.findRemovedUpTo(key);
  return deleteState(state, removedUpTo === STAMP_ZERO ? NEVER : toLatestTime(removedUpTo));
}

/** It leaves a tombstone even if the key is absent, because an older write may still be in transit. */
function prepareDelete({ cell, now }: RecordWrite, op: PutOp): WriteContent | undefined {
  const isOnlyCheck = op.ifVersion === null;
  if (isOnlyCheck && !cell.some(hasValue)) return undefined;
  const state = mergeCell(cell);
  const latest = maxTime(state.deletedUpTo, state.content?.lastCreatedAt ?? NEVER);
  return toTombstone(deleteState(state, findTimeAfter(latest, now)));
}

const toTombstone = (state: RecordState): WriteContent => ({ value: null, meta: formatDeletes(state) });

function preparePatch(write: RecordWrite, op: PatchOp): WriteContent {
  const changes = toChanges(op.key, op.patch);
  const before = readRecord(write);
  const after = patchRecord(before, changes, write.now);
  // A merge can exceed the limit. A patch must then be able to shrink the record step by step.
  const mayExceedLimit = mayExceed(after.json, op.maxBytes);
  if (mayExceedLimit && measureValueBytes(after.json) > measureValueBytes(before.json)) {
    checkPatchedSize(op, after.json);
  }
  if (after.json.length > before.json.length) checkFieldCount('record', after.json);
  return encode(write, after);
}

function prepareInvalidation(
  write: RecordWrite,
  { invalidates: { stamp } }: InvalidateOp,
): WriteContent | undefined {
  if (stamp === STAMP_ZERO) return deleteCreatedUpTo(write, NEVER);
  // The time of a creation exceeds its timestamp if the same batch has deleted the key.
  const lastCreation = findLastCreation(write.cell.filter((entry) => entry.stamp <= stamp));
  return deleteCreatedUpTo(write, maxTime(toLatestTime(stamp), lastCreation));
}

/** Also merges the remaining records. */
function deleteCreatedUpTo(write: RecordWrite, time: RecordTime): WriteContent | undefined {
  const states = readStates(write.cell);
  const isNew = states.every(({ deletedAt }) => deletedAt < time);
  if (!isNew && write.cell.length <= 1) return undefined;
  const state = mergeStates([...states, deleteState(NO_RECORD, time)]);
  return state.content ? encode(write, toStoredRecord(state, state.content)) : toTombstone(state);
}

/** A short text needs no measuring. */
const mayExceed = (text: string, maxBytes: number): boolean =>
  MAX_BYTES_PER_CHARACTER * text.length > maxBytes;

/** The key must have a record. */
function readRecord({ key, cell }: RecordWrite): StoredRecord {
  const stored = cell.length === 1 ? parseRecord(cell[0] as Entry) : undefined;
  if (stored) return stored;
  const state = mergeCell(cell);
  if (state.content) return toStoredRecord(state, state.content);
  throw new RumeurError('VALUE_INVALID', `the stored value of '${key}' is not a record`, {
    hint: 'replace it with set',
  });
}

/** @throws RumeurError `TOO_LARGE` */
function encode({ key, cell, context }: RecordWrite, stored: StoredRecord): WriteContent {
  const kept =
    stored.removals.size > MIN_KEPT_REMOVALS ? forgetOldRemovals(stored, findForgetLimit(context)) : stored;
  const value = formatRecord(kept, cell.length === 1 ? toFingerprint(cell[0] as Entry) : '');
  const bytes = mayExceed(value, MAX_VALUE_BYTES) ? measureValueBytes(value) : 0;
  if (bytes <= MAX_VALUE_BYTES) return { value, meta: kept.meta };
  throw new RumeurError(
    'TOO_LARGE',
    `cannot write '${key}': the record would take ${bytes} bytes with the times of its fields and the names of removed ones; the limit is ${MAX_VALUE_BYTES}`,
    { hint: 'delete the key, and split the record across several keys' },
  );
}

const findForgetLimit = ({ stamp, retentionMs }: RecordContext): RecordTime =>
  toLatestTime(createStamp(stampMillis(stamp) - retentionMs));
