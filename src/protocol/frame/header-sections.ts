/* Locates the sections of a frame's header that have no fixed offset, and reads its names. */
import type { Buffer } from 'node:buffer';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { internId } from '../../model/base/intern-id.ts';
import { measureBatchTable } from './batch-table.ts';
import {
  BUCKET_LENGTH_OFFSET,
  COUNT_OFFSET,
  FIXED_HEADER_BYTES,
  FLAGS_OFFSET,
  HAS_BATCHES,
  HAS_META,
  KEYS_END_OFFSET,
  LISTED,
  LISTED_ROW_BYTES,
  META_PREFIX,
  ROW_BYTES,
  WRITER_ID_OFFSET,
} from './layout.ts';

const hasFlag = (header: Buffer, flag: number): boolean => ((header[FLAGS_OFFSET] as number) & flag) !== 0;

/** Returns the offset of the rows, after the bucket name. */
const findRows = (header: Buffer): number => FIXED_HEADER_BYTES + (header[BUCKET_LENGTH_OFFSET] as number);

/** Consecutive frames usually have the same bucket, and comparing its bytes is faster than decoding them. */
let lastBucket = '' as BucketName;

export function readBucket(header: Buffer): BucketName {
  if (!hasBucket(header, lastBucket)) {
    lastBucket = internId(header.toString('latin1', FIXED_HEADER_BYTES, findRows(header)) as BucketName);
  }
  return lastBucket;
}

function hasBucket(header: Buffer, name: BucketName): boolean {
  if (header[BUCKET_LENGTH_OFFSET] !== name.length) return false;
  for (let i = 0; i < name.length; i++) {
    if (header[FIXED_HEADER_BYTES + i] !== name.charCodeAt(i)) return false;
  }
  return true;
}

export const readWriterId = (header: Buffer): WriterId =>
  internId(header.toString('latin1', WRITER_ID_OFFSET, FLAGS_OFFSET) as WriterId);

export function findRowsEnd(header: Buffer): number {
  const rowBytes = hasFlag(header, LISTED) ? ROW_BYTES + LISTED_ROW_BYTES : ROW_BYTES;
  return findRows(header) + rowBytes * header.readUInt32LE(COUNT_OFFSET);
}

/**
 * Returns the offset of the keys, after the rows and the batch table. `Infinity` if the header is truncated.
 */
export function findKeys(header: Buffer): number {
  const rowsEnd = findRowsEnd(header);
  if (!hasFlag(header, HAS_BATCHES)) return rowsEnd;
  // The table starts with its row count, which even an empty table has.
  const rowCountEnd = rowsEnd + measureBatchTable(0);
  if (rowCountEnd > header.length) return Infinity;
  const rowCount = header.readUInt32LE(rowsEnd);
  return rowsEnd + measureBatchTable(rowCount);
}

/**
 * Returns the offset of the contexts, after the keys and the metadata. `Infinity` if the header is truncated.
 */
export function findContexts(header: Buffer): number {
  const keysEnd = header.readUInt32LE(KEYS_END_OFFSET);
  if (!hasFlag(header, HAS_META)) return keysEnd;
  const metasAt = keysEnd + META_PREFIX;
  return metasAt > header.length ? Infinity : metasAt + header.readUInt32LE(keysEnd);
}
