import { isJson, isRecord } from '../../src/model/base/is-json.ts';
import type { OptionalFields } from '../../src/contract/shared-arguments.ts';
import { checkKey, encodeRaw, type ValueLimits } from '../../src/contract/key-value-validation.ts';
import { toRumeurError } from '../../src/model/base/errors.ts';
import {
  compactJson,
  findDuplicateName,
  listProperties,
  stringifiesTo,
} from '../../src/model/base/json-text.ts';
import { mayExceedValueLimits } from '../bulk-load/size-bounds.ts';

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
interface InvalidRecord {
  readonly number: number;
  /** Absent if the record has no readable key. */
  readonly key?: string | undefined;
  readonly problem: string;
}

export type ParsedRecord = ImportRecord | InvalidRecord;

export const isInvalidRecord = (parsed: ParsedRecord): parsed is InvalidRecord => 'problem' in parsed;

/** Parses a line `{"key": ..., "value": ...}`, keeping the full precision of numbers. */
export function parseLine(number: number, text: string, limits: ValueLimits): ParsedRecord {
  try {
    return validateRecord(parseRecord(number, text), limits);
  } catch (thrown) {
    return { number, key: findKey(text), problem: toRumeurError(thrown).message };
  }
}

function findKey(invalidLine: string): string | undefined {
  if (!isJson(invalidLine)) return undefined;
  const parsed: unknown = JSON.parse(invalidLine);
  const key = isRecord(parsed) ? parsed['key'] : undefined;
  return typeof key === 'string' ? key : undefined;
}

/** Checks a record against the limits. A string `value` must already be valid JSON. */
export function validateRecord(record: ImportRecord, limits: ValueLimits): ParsedRecord {
  try {
    checkKey(record.key);
    if (mayExceedValueLimits(record.value, limits)) encodeRaw(record.value, limits);
    return record;
  } catch (thrown) {
    return { number: record.number, key: record.key, problem: toRumeurError(thrown).message };
  }
}

type RecordFields = Omit<ImportRecord, 'number'>;

const isTrue = (value: unknown): boolean => value === true;
const isString = (value: unknown): boolean => typeof value === 'string';
const isStringArray = (value: unknown): boolean => Array.isArray(value) && value.every(isString);

/** The fields of a record other than its value, each with a validator and an error message. */
const FIELDS = new Map<string, { isValid: (value: unknown) => boolean; problem: string }>([
  ['bucket', { isValid: isString, problem: 'must be a string' }],
  ['key', { isValid: isString, problem: 'must be a string' }],
  ['beside', { isValid: isTrue, problem: 'must be true' }],
  ['continued', { isValid: isTrue, problem: 'must be true' }],
  ['expiresAt', { isValid: Number.isSafeInteger, problem: 'must be a whole number of milliseconds' }],
  ['tags', { isValid: isStringArray, problem: 'must be an array of strings' }],
]);

/** Returns the JSON text of an object without its closing brace. */
const formatOpenObject = (fields: object): string => JSON.stringify(fields).slice(0, -1);

/** Formats one line of an export. The value comes last, so that `parseLine` can copy its text unchanged. */
export function formatRecord({
  value,
  ...fields
}: OptionalFields<RecordFields> & Pick<RecordFields, 'value'>): string {
  const content =
    typeof value === 'string'
      ? `"value":${removeLineBreaks(value)}`
      : `"base64":"${Buffer.from(value).toString('base64')}"`;
  return `${formatOpenObject(fields)},${content}}\n`;
}

/**
 * Replaces line breaks with spaces. That is safe because JSON has literal line breaks only between tokens.
 */
export const removeLineBreaks = (json: string): string =>
  /[\r\n]/.test(json) ? json.replace(/[\r\n]/g, ' ') : json;

function parseRecord(number: number, text: string): ImportRecord {
  const parsed: unknown = JSON.parse(text);
  if (!isRecord(parsed)) throw new Error('not an object with "key" and "value"');
  const { value, base64, ...fields } = parsed;
  if (fields['key'] === undefined) throw new Error('missing "key" (to use another field, add --key <field>)');
  if (value === undefined && base64 === undefined) throw new Error('missing "value"');
  for (const name of Object.keys(fields)) {
    const field = FIELDS.get(name);
    if (!field) throw new Error(`unknown field ${JSON.stringify(name)}`);
    if (!field.isValid(fields[name])) throw new Error(`"${name}" ${field.problem}`);
  }
  const record = { number, value: extractValue(text, fields, value) };
  // Spreading is slower, and this runs for every line.
  return Object.assign(record, fields as Omit<RecordFields, 'value'>);
}

function extractValue(text: string, fields: object, parsedValue: unknown): string | Uint8Array {
  // Fast path for lines in the layout that `export` writes, where the value comes last.
  const prefix = `${formatOpenObject(fields)},"value":`;
  if (text.startsWith(prefix) && text.endsWith('}')) {
    const rest = text.slice(prefix.length, -1);
    // If the rest is valid JSON by itself, the value really is the last field of the line.
    if (stringifiesTo(parsedValue, rest) || isJson(rest)) return rest;
  }
  const duplicate = findDuplicateName(text);
  if (duplicate !== undefined) throw new Error(`the field ${JSON.stringify(duplicate)} occurs twice`);
  const members = new Map(listProperties(compactJson(text)));
  const base64 = members.get('base64');
  return base64 === undefined ? (members.get('value') as string) : decodeBytes(base64);
}

/** @throws Error if `json` is not a base64 string */
function decodeBytes(json: string): Uint8Array {
  const text = JSON.parse(json) as unknown;
  const bytes = Buffer.from(typeof text === 'string' ? text : '', 'base64');
  // `Buffer.from` ignores invalid characters, so only a round trip detects them.
  if (bytes.toString('base64') === text) return bytes;
  throw new Error('"base64" must be a valid base64 string');
}

/** Parses one `"key": value` of a JSON object. @throws SyntaxError */
export function parseMember(number: number, text: string, limits: ValueLimits): ParsedRecord {
  const json = `{${text}}`;
  JSON.parse(json);
  const [member] = listProperties(compactJson(json));
  if (!member) throw new SyntaxError('a member is missing');
  const [key, value] = member;
  return validateRecord({ number, key, value }, limits);
}
