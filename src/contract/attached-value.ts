/** A value that a library client has sent as bytes. The peer validates it here, without decoding it. */
import { isUtf8 } from 'node:buffer';
import { BINARY_MARK, type StoredValue, toValueText } from '../model/base/stored-value.ts';
import { isCompactJson } from '../plumbing/json/compact-json.ts';
import { encodeClientJson } from './encode-client-json.ts';
import { invalidValue, type ValueLimits } from './json-validation.ts';
import { checkBinarySize } from './key-value-validation.ts';

/** Distinguishes the stored bytes of a value from binary data that a caller wants to store. */
export class AttachedValue {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/**
 * Applies the rules of `encodeRaw` to the bytes of a value, and returns the value to store.
 * @throws `VALUE_INVALID` if it is not UTF-8, is not JSON or is nested too deeply; `TOO_LARGE`
 */
export function checkValueBytes(bytes: Uint8Array, limits: ValueLimits): StoredValue {
  if (bytes[0] === BINARY_MARK) {
    checkBinarySize(bytes.length - 1, limits);
    return bytes;
  }
  if (!isUtf8(bytes)) throw invalidValue('the JSON text is not UTF-8');
  if (bytes.length <= limits.valueBytes && isCompactJson(bytes, limits.valueDepth)) return bytes;
  // The value has white space, or it is invalid and needs a precise error.
  return encodeClientJson(toValueText(bytes), limits);
}
