import { isJson } from '../../model/base/is-json.js';
import { Buffer, isUtf8 } from 'node:buffer';
import { type BucketName, isId, MAX_KEY_BYTES } from '../../model/base/ids.js';
import { isStoredName } from '../../model/placement/stored-names.js';
import { computeChecksum } from '../../model/entry-checksum.js';
import { MAX_KEYS_BYTES, MAX_VALUE_BYTES } from '../limits.js';
import type { Frame } from './frame.js';
import { FIXED_HEADER_BYTES, malformed, ROW_BYTES } from './layout.js';
import { validateMetas } from './entry-metadata-codec.js';

/**
 * Fully validates an untrusted frame. A second call does nothing.
 * @throws MalformedMessage
 */
export function validateFrame(frame: Frame): void {
  if (frame.isValidated) return;
  if (!isId(frame.writerId) || !isStoredName(frame.bucket)) {
    throw malformed('an invalid writer id or bucket name');
  }
  if (frame.stamp(frame.count - 1) >= 1n << 64n) throw malformed('an invalid stamp');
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
  for (let i = 1; i < frame.count && !frame.hasConsecutiveStamps; i++) {
    const previous = frame.stamp(i - 1);
    const stamp = frame.stamp(i);
    if (stamp > previous) continue;
    const batch = frame.batch(i);
    if (stamp < previous || batch === undefined || batch !== frame.batch(i - 1)) {
      throw malformed('stamps out of order');
    }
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
  const text = frame.packedKeys;
  if (text.length > MAX_KEYS_BYTES) throw malformed('keys that are too long');
  if (!isUtf8(text)) throw malformed('keys that are not UTF-8');
  let keys: unknown;
  try {
    keys = frame.keys();
  } catch {
    throw malformed('keys that are not JSON');
  }
  if (!Array.isArray(keys) || keys.length !== frame.count || !keys.every(isKey)) {
    throw malformed('invalid keys');
  }
}

const isKey = (key: unknown): boolean =>
  typeof key === 'string' &&
  key.length > 0 &&
  (3 * key.length <= MAX_KEY_BYTES || Buffer.byteLength(key) <= MAX_KEY_BYTES) &&
  key.isWellFormed();

function checkValues(frame: Frame): void {
  const { bytes, count } = frame;
  const contexts = frame.contexts();
  if (contexts.length !== 0 && contexts.length !== count) throw malformed('the wrong number of contexts');
  const metas = frame.metas();
  if (frame.hasMeta && metas.length !== count) throw malformed('metadata for the wrong number of writes');
  validateMetas(metas);
  const values = bytes.subarray(bytes.readUInt32LE(12));
  if (!isUtf8(values)) throw malformed('a value that is not UTF-8');
  let start = 0;
  for (let i = 0, at = FIXED_HEADER_BYTES + frame.bucket.length; i < count; i++, at += ROW_BYTES) {
    const end = bytes.readUInt32LE(at);
    if (end < start || end > values.length || end - start > MAX_VALUE_BYTES) {
      throw malformed('a value with an invalid size');
    }
    const value = frame.value(i);
    if (value !== null && !isJson(value)) throw malformed('a value that is not JSON');
    if (computeChecksum(value, contexts[i], metas[i]) !== bytes.readUInt32LE(at + 4)) {
      throw malformed('a value with a wrong checksum');
    }
    start = end;
  }
  if (start !== values.length) throw malformed('trailing bytes');
}
