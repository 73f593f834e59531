import { Buffer } from 'node:buffer';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import type { EntryMeta } from '../../model/entry-metadata.ts';
import { isBinaryText, type StoredValue, toValueBytes } from '../../model/base/stored-value.ts';
import type { Stamp } from '../../model/timestamp.ts';
import type { Entry } from '../../model/entry.ts';
import { findBatchRuns, measureBatchTable, writeBatchTable } from './batch-table.ts';
import { packContexts } from './causal-contexts.ts';
import {
  BUCKET_LENGTH_OFFSET,
  CHECKSUM_OFFSET,
  computeHeaderChecksum,
  COUNT_OFFSET,
  FIRST_SEQ_OFFSET,
  FIRST_STAMP_OFFSET,
  FIXED_HEADER_BYTES,
  FLAGS_OFFSET,
  FRAME_KIND,
  HAS_BATCHES,
  HAS_META,
  HOPS_OFFSET,
  KEYS_END_OFFSET,
  FRAME_LENGTH_OFFSET,
  LISTED,
  LISTED_ROW_BYTES,
  META_PREFIX,
  ONE_STAMP,
  ROW_BYTES,
  ROW_CHECKSUM_OFFSET,
  ROW_STAMP_OFFSET,
  VALUES_AT_OFFSET,
  WRITER_ID_OFFSET,
} from './layout.ts';
import { packMetas } from './entry-metadata-codec.ts';

const LITTLE_ENDIAN = true;

/** The values of a frame, ready to be copied into it. */
export interface PackedValues {
  /** The offset at which each value ends. A tombstone has an empty value. */
  readonly ends: readonly number[];
  copyTo(bytes: Buffer, at: number): void;
}

/** The writes of one frame, with one array for each field. */
export interface FrameColumns {
  readonly writerId: WriterId;
  /** The sequence number and the timestamp of the first write. */
  readonly seq: number;
  readonly stamp: Stamp;
  readonly keys: readonly string[];
  readonly values: PackedValues;
  readonly metas: readonly (EntryMeta | undefined)[];
  readonly checksums: readonly number[];
}

/** @param values a tombstone has the empty string */
export function packValues(values: readonly StoredValue[]): PackedValues {
  if (values.every(isJsonText)) return packTexts(values);
  const parts = values.map(toValueBytes);
  let end = 0;
  const ends = parts.map(({ length }) => {
    end += length;
    return end;
  });
  return {
    ends,
    copyTo(bytes, at) {
      for (const [i, part] of parts.entries()) bytes.set(part, at + (ends[i - 1] ?? 0));
    },
  };
}

const isJsonText = (value: StoredValue): value is string => typeof value === 'string' && !isBinaryText(value);

/** Encodes many small texts with one call. */
function packTexts(values: readonly string[]): PackedValues {
  const text = values.join('');
  const isAscii = Buffer.byteLength(text) === text.length;
  let end = 0;
  const ends = values.map((value) => {
    end += isAscii ? value.length : Buffer.byteLength(value);
    return end;
  });
  return {
    ends,
    copyTo: (bytes, at) => bytes.write(text, at),
  };
}

/** The properties of writes that the columns cannot express. */
interface FrameExtras {
  readonly writes: readonly Entry[];
  /** The atomic batches. */
  readonly runs: ReturnType<typeof findBatchRuns>;
  readonly hasOneStamp: boolean;
  /** Whether the header lists each sequence number and timestamp, because they do not follow from the first ones. */
  readonly isListed: boolean;
  readonly contexts: Uint8Array;
}

const NO_EXTRAS: FrameExtras = {
  writes: [],
  runs: [],
  hasOneStamp: false,
  isListed: false,
  contexts: new Uint8Array(),
};

/** @param writes at least one write */
export function findExtras(writes: readonly Entry[]): FrameExtras {
  const first = writes[0] as Entry;
  const runs = findBatchRuns(writes);
  const hasGaps = writes.some(({ seq }, i) => seq !== first.seq + i);
  const hasOneStamp = runs.length > 0 && !hasGaps && writes.every(({ stamp }) => stamp === first.stamp);
  const followFromFirst = !hasGaps && (hasOneStamp || hasConsecutiveStamps(writes, first.stamp));
  const contexts = packContexts(first.writerId, writes);
  return { writes, runs, hasOneStamp, isListed: !followFromFirst, contexts };
}

export function encodeFrame(
  bucket: BucketName,
  columns: FrameColumns,
  hops: number,
  extras = NO_EXTRAS,
): Buffer {
  const { writerId, seq: firstSeq, stamp: firstStamp, values, checksums } = columns;
  const { writes, runs, hasOneStamp, isListed, contexts } = extras;
  const count = checksums.length;
  const keys = JSON.stringify(columns.keys);
  const rowsAt = FIXED_HEADER_BYTES + bucket.length;
  const listedRowsAt = rowsAt + ROW_BYTES * count;
  const rowsEnd = isListed ? listedRowsAt + LISTED_ROW_BYTES * count : listedRowsAt;
  const keysAt = runs.length === 0 ? rowsEnd : rowsEnd + measureBatchTable(runs.length);
  const keysEnd = keysAt + Buffer.byteLength(keys);
  const metas = packMetas(columns.metas);
  const contextsAt = metas === '' ? keysEnd : keysEnd + META_PREFIX + Buffer.byteLength(metas);
  const valuesAt = contextsAt + contexts.length;
  const length = valuesAt + (values.ends[count - 1] as number);

  const bytes = Buffer.allocUnsafe(length);
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  // The kind is one byte. Writing four also clears the unused bytes before the checksum.
  view.setUint32(0, FRAME_KIND, LITTLE_ENDIAN);
  bytes[HOPS_OFFSET] = hops;
  view.setUint32(FRAME_LENGTH_OFFSET, length, LITTLE_ENDIAN);
  view.setUint32(VALUES_AT_OFFSET, valuesAt, LITTLE_ENDIAN);
  view.setUint32(KEYS_END_OFFSET, keysEnd, LITTLE_ENDIAN);
  view.setUint32(COUNT_OFFSET, count, LITTLE_ENDIAN);
  view.setFloat64(FIRST_SEQ_OFFSET, firstSeq, LITTLE_ENDIAN);
  view.setBigUint64(FIRST_STAMP_OFFSET, firstStamp, LITTLE_ENDIAN);
  bytes.write(writerId, WRITER_ID_OFFSET, 'latin1');
  let flags = 0;
  if (isListed) flags |= LISTED;
  if (metas !== '') flags |= HAS_META;
  if (runs.length > 0) flags |= HAS_BATCHES;
  if (hasOneStamp) flags |= ONE_STAMP;
  bytes[FLAGS_OFFSET] = flags;
  bytes[BUCKET_LENGTH_OFFSET] = bucket.length;
  bytes.write(bucket, FIXED_HEADER_BYTES, 'latin1');
  writeRows(view, rowsAt, columns);
  if (isListed) writeListedRows(view, listedRowsAt, writes, firstSeq);
  if (runs.length > 0) writeBatchTable(bytes, rowsEnd, runs, writes);
  bytes.write(keys, keysAt);
  if (metas !== '') {
    const metaBytes = bytes.write(metas, keysEnd + META_PREFIX);
    view.setUint32(keysEnd, metaBytes, LITTLE_ENDIAN);
  }
  bytes.set(contexts, contextsAt);
  values.copyTo(bytes, valuesAt);
  view.setUint32(CHECKSUM_OFFSET, computeHeaderChecksum(bytes, valuesAt), LITTLE_ENDIAN);
  return bytes;
}

const hasConsecutiveStamps = (writes: readonly Entry[], first: Stamp): boolean =>
  writes.every(({ stamp }, i) => stamp === first + BigInt(i));

function writeRows(view: DataView, start: number, { values, checksums }: FrameColumns): void {
  for (let i = 0; i < checksums.length; i++) {
    const at = start + ROW_BYTES * i;
    view.setUint32(at, values.ends[i] as number, LITTLE_ENDIAN);
    view.setUint32(at + ROW_CHECKSUM_OFFSET, checksums[i] as number, LITTLE_ENDIAN);
  }
}

function writeListedRows(view: DataView, start: number, writes: readonly Entry[], firstSeq: number): void {
  for (let i = 0; i < writes.length; i++) {
    const { seq, stamp } = writes[i] as Entry;
    const at = start + LISTED_ROW_BYTES * i;
    view.setUint32(at, seq - firstSeq, LITTLE_ENDIAN);
    view.setBigUint64(at + ROW_STAMP_OFFSET, stamp, LITTLE_ENDIAN);
  }
}
