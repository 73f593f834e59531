import { crc32 } from 'node:zlib';
import { type EntryMeta, formatMeta } from './entry-metadata.ts';
import { isBinaryText, type StoredValue, toValueBytes } from './base/stored-value.ts';
import type { VersionVector } from './vector/version-vector.ts';

/** The two lowest bits of a checksum encode the kind of entry. See `computeChecksum`. */
const KIND_BITS = 0b11;
const PERMANENT = 0b01;
const EXPIRING = 0b10;

/**
 * Returns a 32-bit checksum of the content of a write. It is the CRC-32 of three inputs, in order: the bytes
 * of the value, the hash of the causal context, and the metadata as JSON.
 *
 * The lowest bits are overwritten with the kind of entry, so that the key index can determine the kind
 * without a disk read. The bit pattern `x1` means a permanent value, `10` means a value with a TTL, and `00`
 * means a tombstone.
 * @param value `null` or empty for a tombstone
 */
export function computeChecksum(
  value: StoredValue | null,
  context?: VersionVector,
  meta?: EntryMeta,
): number {
  const hasValue = value !== null && value.length > 0;
  let sum = hasValue ? hashValue(value) : 0;
  if (context !== undefined) sum = crc32(context.hash(), sum);
  if (meta !== undefined) sum = crc32(formatMeta(meta), sum);
  // `>>> 0` makes the result unsigned.
  const withoutKind = sum & ~KIND_BITS;
  if (!hasValue) return withoutKind >>> 0;
  if (meta?.expiresAt !== undefined) return (withoutKind | EXPIRING) >>> 0;
  return (sum | PERMANENT) >>> 0;
}

function hashValue(value: StoredValue): number {
  // `crc32` encodes a JSON text itself, without allocating a buffer.
  const isBinary = typeof value === 'string' && isBinaryText(value);
  return crc32(isBinary ? toValueBytes(value) : value);
}

/** Whether the checksum belongs to a permanent value. */
export const isPermanentChecksum = (check: number): boolean => (check & PERMANENT) !== 0;

/** Whether the checksum belongs to a value with a TTL, expired or not. */
export const isExpiringChecksum = (check: number): boolean => (check & KIND_BITS) === EXPIRING;

export const isTombstoneChecksum = (check: number): boolean => (check & KIND_BITS) === 0;
