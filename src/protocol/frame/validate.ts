import { Buffer, isUtf8 } from 'node:buffer';
import { type BucketName, isId, MAX_KEY_BYTES } from '../../model/base/ids.ts';
import { isStoredName } from '../../model/placement/stored-names.ts';
import { MAX_KEYS_BYTES, MAX_VALUE_BYTES } from '../limits.ts';
import { MAX_UTF8_EXPANSION } from '../codec/encoding-bounds.ts';
import type { Frame } from './frame.ts';
import { malformed } from './layout.ts';
import { validateMetas } from './entry-metadata-codec.ts';

const MAX_UINT64 = 2n ** 64n - 1n;

/**
 * Checks a frame from another peer for damage and bounds. A second call does nothing. It does not parse the
 * values, because each was validated where it entered the cluster, and has had a checksum since.
 * @throws MalformedMessage
 */
export function validateFrame(frame: Frame): void {
  if (frame.isValidated) return;
  if (!isId(frame.writerId) || !isStoredName(frame.bucket)) {
    throw malformed('an invalid writer id or bucket name');
  }
  if (frame.stamp(frame.count - 1) > MAX_UINT64) throw malformed('an invalid stamp');
  // Reading any one batch has the side effect of validating the frame's whole table of atomic batches.
  frame.batch(0);
  checkKeys(frame);
  checkValues(frame);
  frame.isValidated = true;
}

/**
 * Checks that the timestamps are ascending. This is required only of broadcast frames. Stored writes may be
 * out of order if their writer id was reused.
 * @throws MalformedMessage
 */
export function checkStampsRise(frame: Frame): void {
  if (frame.hasConsecutiveStamps) return;
  for (let i = 1; i < frame.count; i++) {
    const previous = frame.stamp(i - 1);
    const stamp = frame.stamp(i);
    if (stamp > previous) continue;
    const batch = frame.batch(i);
    // Only the writes of one atomic batch may have the same timestamp.
    const isSameBatch = batch !== undefined && batch === frame.batch(i - 1);
    if (stamp < previous || !isSameBatch) throw malformed('stamps out of order');
  }
}

/**
 * Checks that the frames of a response belong to the requested bucket.
 * @throws MalformedMessage
 */
export function checkBucket(frames: readonly Frame[], name: BucketName): void {
  if (frames.some(({ bucket }) => bucket !== name)) throw malformed('writes of another bucket');
}

function checkKeys(frame: Frame): void {
  // Check the frame's length first, because `packedKeys` allocates a view.
  if (frame.length > MAX_KEYS_BYTES && frame.packedKeys.length > MAX_KEYS_BYTES) {
    throw malformed('keys that are too long');
  }
  let keys: unknown;
  try {
    keys = frame.keys();
  } catch {
    throw malformed('keys that are not JSON');
  }
  if (!Array.isArray(keys) || keys.length !== frame.count || !keys.every(isKey)) {
    throw malformed('invalid keys');
  }
  if (keys.some(mayBeInvalidUtf8) && !isUtf8(frame.packedKeys)) throw malformed('keys that are not UTF-8');
}

/** Decoding turns invalid UTF-8 into U+FFFD. Only a text with that character needs a check of its bytes. */
const mayBeInvalidUtf8 = (text: string): boolean => text.includes('\ufffd');

function isKey(key: unknown): key is string {
  if (typeof key !== 'string' || key.length === 0) return false;
  if (!key.isWellFormed()) return false;
  // A short key fits without being measured.
  if (MAX_UTF8_EXPANSION * key.length <= MAX_KEY_BYTES) return true;
  return Buffer.byteLength(key) <= MAX_KEY_BYTES;
}

function checkValues(frame: Frame): void {
  const { count } = frame;
  const contexts = frame.contexts();
  if (contexts.length !== 0 && contexts.length !== count) throw malformed('the wrong number of contexts');
  const metas = frame.metas();
  if (frame.hasMeta && metas.length !== count) throw malformed('metadata for the wrong number of writes');
  validateMetas(metas);
  for (let i = 0; i < count; i++) {
    const size = frame.valueEnd(i) - frame.valueEnd(i - 1);
    if (size < 0 || size > MAX_VALUE_BYTES) throw malformed('a value with an invalid size');
  }
  const unusedBytes = frame.values.length - frame.valueEnd(count - 1);
  if (unusedBytes < 0) throw malformed('a value with an invalid size');
  if (unusedBytes > 0) throw malformed('trailing bytes');
  if (!frame.verifyChecksums()) throw malformed('a value with a wrong checksum');
}
