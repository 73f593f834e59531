import { isJson } from '../../src/model/base/is-json.js';
import { isRecord } from '../../src/client/connection-errors.js';
import type { OptionalFields } from '../../src/contract/shared-arguments.js';
import { checkKey, encodeRaw, type ValueLimits } from '../../src/contract/key-value-validation.js';
import { toRumeurError } from '../../src/model/base/errors.js';
import {
  compactJson,
  findDuplicateName,
  listMembers,
  stringifiesTo,
  validateAndCompact,
} from '../../src/contract/json-text.js';

/** One key to write. `number` is its line number in the input, and `value` is JSON text or bytes. */
export interface ImportRecord {
  readonly number: number;
  /** The bucket that the record was exported from; absent for `default`. */
  readonly bucket?: string;
  readonly key: string;
  readonly value: string | Uint8Array;
  /**
   * For buckets with the `siblings` policy. If true, the value is added as a sibling, and the values that the
   * previous lines gave for the same key are kept.
   */
  readonly beside?: true;
  /** For set buckets. True if this line continues the previous line and adds more members to the same set. */
  readonly continued?: true;
  /** The expiry time, in milliseconds since the Unix epoch. */
  readonly expiresAt?: number;
  readonly tags?: readonly string[];
}

/** A record that cannot be imported, with the reason. */
export interface InvalidRecord {
  readonly number: number;
  readonly problem: string;
}

export type ParsedRecord = ImportRecord | InvalidRecord;

export const isInvalidRecord = (parsed: ParsedRecord): parsed is InvalidRecord => 'problem' in parsed;

/** Parses a line `{"key": ..., "value": ...}`, keeping the full precision of numbers. */
export function parseLine(number: number, text: string, limits: ValueLimits): ParsedRecord {
  try {
    return validateRecord({ number, ...parseFields(text) }, limits);
  } catch (thrown) {
    return { number, problem: toRumeurError(thrown).message };
  }
}

/** Checks a record against the limits. A string `value` must already be valid JSON. */
export function validateRecord(entry: ImportRecord, limits: ValueLimits): ParsedRecord {
  try {
    checkKey(entry.key, limits);
    // Skip the check for text that is too short to exceed the size or depth limit.
    if (entry.value.length > Math.min(limits.valueDepth, limits.valueBytes / 3)) {
      encodeRaw(entry.value, limits);
    }
    return entry;
  } catch (thrown) {
    return { number: entry.number, problem: toRumeurError(thrown).message };
  }
}

type Members = Omit<ImportRecord, 'number'>;

const isTrue = (given: unknown): boolean => given === true;
const isString = (given: unknown): boolean => typeof given === 'string';

/** The fields of a record other than its value, each with a validator and an error message. */
const FIELDS = new Map<string, readonly [isValid: (given: unknown) => boolean, problem: string]>([
  ['bucket', [isString, 'must be a string']],
  ['key', [isString, 'must be a string']],
  ['beside', [isTrue, 'must be true']],
  ['continued', [isTrue, 'must be true']],
  ['expiresAt', [Number.isSafeInteger, 'must be a whole number of milliseconds']],
  ['tags', [(given) => Array.isArray(given) && given.every(isString), 'must be an array of strings']],
]);

/** Formats one line of an export. The value comes last, so that `parseLine` can copy its text unchanged. */
export function formatRecord({ value, ...fields }: OptionalFields<Members> & Pick<Members, 'value'>): string {
  const content =
    typeof value === 'string'
      ? `"value":${removeLineBreaks(value)}`
      : `"base64":"${Buffer.from(value).toString('base64')}"`;
  return `${JSON.stringify(fields).slice(0, -1)},${content}}\n`;
}

/**
 * Replaces line breaks with spaces. That is safe because JSON has literal line breaks only between tokens.
 */
export const removeLineBreaks = (json: string): string =>
  /[\r\n]/.test(json) ? json.replace(/[\r\n]/g, ' ') : json;

function parseFields(text: string): Members {
  const parsed: unknown = JSON.parse(text);
  if (!isRecord(parsed)) throw new Error('not an object with "key" and "value"');
  const { value, base64, ...fields } = parsed;
  if (fields['key'] === undefined) throw new Error('missing "key"');
  if (value === undefined && base64 === undefined) throw new Error('missing "value"');
  for (const name of Object.keys(fields)) {
    const field = FIELDS.get(name);
    if (!field) throw new Error(`unknown field ${JSON.stringify(name)}`);
    if (!field[0](fields[name])) throw new Error(`"${name}" ${field[1]}`);
  }
  return { ...(fields as Omit<Members, 'value'>), value: extractValue(text, fields, value) };
}

function extractValue(text: string, fields: object, parsedValue: unknown): string | Uint8Array {
  // Fast path for lines in the layout that `export` writes, where the value comes last.
  const prefix = `${JSON.stringify(fields).slice(0, -1)},"value":`;
  if (text.startsWith(prefix) && text.endsWith('}')) {
    const rest = text.slice(prefix.length, -1);
    // If the rest is valid JSON by itself, the value really is the last field of the line.
    if (stringifiesTo(parsedValue, rest) || isJson(rest)) return rest;
  }
  const duplicate = findDuplicateName(text);
  if (duplicate !== undefined) throw new Error(`the field ${JSON.stringify(duplicate)} occurs twice`);
  const members = new Map(listMembers(compactJson(text)));
  const base64 = members.get('base64');
  return base64 === undefined ? (members.get('value') as string) : decodeBytes(base64);
}

/** @throws Error if `json` is not a base64 string */
function decodeBytes(json: string): Uint8Array {
  const text = JSON.parse(json) as unknown;
  const bytes = Buffer.from(typeof text === 'string' ? text : '', 'base64');
  if (bytes.toString('base64') === text) return bytes;
  throw new Error('"base64" must be a valid base64 string');
}

/** Parses a JSON object that maps keys to values. @throws Error if the text is not a JSON object */
export function parseObject(text: string, limits: ValueLimits): ParsedRecord[] {
  const json = validateAndCompact(text);
  if (!json.startsWith('{')) throw new Error('the top-level value must be an object');
  const seen = new Set<string>();
  return listMembers(json).map(([key, value], index) => {
    const number = index + 1;
    if (seen.has(key)) return { number, problem: `the key ${JSON.stringify(key)} occurs twice` };
    seen.add(key);
    return validateRecord({ number, key, value }, limits);
  });
}
