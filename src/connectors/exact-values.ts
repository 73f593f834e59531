/**
 * Keeps values exact between a bucket and a target. A bucket stores JSON text, whose numbers can have more
 * digits than a JavaScript number. The runner therefore reads that text, and the built-in sinks pass it on.
 */
import { bytesFromJson, isBinaryText } from '../model/base/stored-value.ts';
import type { Bucket, Database } from '../contract/database.ts';
import { encodeValue } from '../contract/key-value-validation.ts';
import { type BucketSchema, STORED_CODEC } from '../contract/value-codec.ts';
import type { ExactJson, SinkRecord } from '../contract/connectors/sink.ts';
import { isPreserved, LongNumber } from './long-number.ts';

/** The limits on the result of a transform, which do not depend on the config of the peer. */
const RESULT_LIMITS = { valueBytes: 2 ** 23, valueDepth: 1024 };
/** Matches 16 digits, or an exponent of three. A JavaScript number preserves anything shorter. */
const LONG_NUMBER = /[\d.]{16}|\d[eE][+-]?\d{3}/;

/** TypeScript 6, which TypeDoc uses, does not declare this function. */
const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown };

const STORED_TEXT: BucketSchema = {
  '~stored': (text, limits) => STORED_CODEC.encode(text, limits, {}),
  '~standard': { version: 1, vendor: 'rumeur', validate: (value) => ({ value }) },
};

/** Returns a bucket whose values are the stored text. */
export const openStoredText = (db: Database, bucket: string): Bucket<string> =>
  db.bucket(bucket, { schema: STORED_TEXT }) as Bucket<string>;

/** @throws SyntaxError if a faulty peer has stored text that is not JSON */
export function decodeExact(stored: string): ExactJson | Uint8Array {
  if (isBinaryText(stored)) return bytesFromJson(stored);
  if (!LONG_NUMBER.test(stored)) return JSON.parse(stored) as ExactJson;
  return JSON.parse(stored, reviveLongNumber) as ExactJson;
}

/** A reviver receives the source text of each primitive value. */
function reviveLongNumber(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  if (typeof value !== 'number') return value;
  const text = context?.source ?? '';
  const isRounded = LONG_NUMBER.test(text) && !isPreserved(value, text);
  return isRounded ? new LongNumber(text) : value;
}

/** Returns the stored text of a value. @throws `VALUE_INVALID`, `TOO_LARGE` */
export function encodeExact(value: unknown): string {
  const stored = encodeValue(value, RESULT_LIMITS);
  if (isBinaryText(stored) || !LONG_NUMBER.test(stored)) return stored;
  return JSON.stringify(value, keepLongNumber);
}

/** A replacer receives the result of `toJSON`. The original is still in its parent object, `this`. */
function keepLongNumber(this: Record<string, unknown>, name: string, converted: unknown): unknown {
  const original = this[name];
  return original instanceof LongNumber ? rawJSON(original.toString()) : converted;
}

/** Returns the fields of a record for a stored text. @throws like `decodeExact` */
export function toRecordContent(stored: string | undefined): Pick<SinkRecord, 'value' | 'json'> {
  if (stored === undefined) return { value: undefined };
  const value = decodeExact(stored);
  return isBinaryText(stored) ? { value } : { value, json: stored };
}

/** Adds properties, each given as the text `"name":value`, to the JSON text of an object that is not empty. */
export function stringifyWith(object: object, properties: readonly string[]): string {
  const withoutClosingBrace = JSON.stringify(object).slice(0, -1);
  return [withoutClosingBrace, ...properties].join() + '}';
}
