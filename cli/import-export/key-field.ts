/** Files of plain records, such as CSV rows. A whole record is a value, and some of its fields give the key. */
import { compactJson, formatProperty, getPropertyText } from '../../src/model/base/json-text.ts';
import type { ValueLimits } from '../../src/contract/key-value-validation.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { type CommandContext, getTextOption } from '../command.ts';
import { takeBucketField } from './bucket-field.ts';
import { type FileFormat, isTabular } from './files.ts';
import { type ParsedRecord, validateRecord } from './record-format.ts';
import { shorten } from './text.ts';

/** The options `--key` and `--prefix`. */
export interface KeyField {
  readonly names: readonly string[];
  readonly prefix: string;
}

const KEY_SEPARATOR = ':';

/** @param parts the value of each key field */
export const joinKey = (parts: readonly string[], { prefix }: KeyField): string =>
  prefix + parts.join(KEY_SEPARATOR);

/** The last part gets any further separators, as in `lyon:12:30`. */
function splitKey(key: string, { names, prefix }: KeyField): string[] {
  const parts = key.slice(prefix.length).split(KEY_SEPARATOR);
  const lastPart = parts.splice(names.length - 1).join(KEY_SEPARATOR);
  return [...parts, lastPart];
}

export const describeKeyField = ({ names }: KeyField): string =>
  `the field${names.length === 1 ? '' : 's'} ${names.map((name) => JSON.stringify(name)).join(' and ')}`;

/** @throws RumeurError `ARGUMENT_INVALID` if the format needs `--key` */
export function getKeyField(context: CommandContext, format: FileFormat): KeyField | undefined {
  const names = [...new Set(context.options['key'] as string[] | undefined)];
  if (names.length > 0) return { names, prefix: getTextOption(context, 'prefix') ?? '' };
  if (!isTabular(format)) return undefined;
  throw new RumeurError('ARGUMENT_INVALID', `a ${format.toUpperCase()} file needs a key column`, {
    hint: 'add --key <column>, with the name of a column whose values are unique',
  });
}

/** Returns the JSON text at a path such as `user.id`. A field whose own name has dots takes precedence. */
function findField(json: string, path: string): string | undefined {
  if (!json.startsWith('{')) return undefined;
  const field = getPropertyText(json, path)?.trim();
  const dotAt = path.indexOf('.');
  if (field !== undefined || dotAt < 0) return field;
  const parent = findField(json, path.slice(0, dotAt)) ?? '';
  return findField(parent, path.slice(dotAt + 1));
}

/** MongoDB's Extended JSON wraps an id in an object that names its type, such as `{"$oid": "…"}`. */
const WRAPPED_ID = /^\{\s*"\$(?:oid|uuid|number(?:Int|Long|Double|Decimal))"\s*:\s*("[^"\\]*")\s*\}$/;

/** Returns the text of a field, if it is a number, a non-empty string or an id of MongoDB. */
function readKeyPart(json: string, name: string): string | undefined {
  const found = findField(json, name) ?? '';
  const field = WRAPPED_ID.exec(found)?.[1] ?? found;
  // Use the number's text, because parsing could round it.
  if (/^-?\d/.test(field)) return field;
  if (!field.startsWith('"') || field === '""') return undefined;
  return JSON.parse(field) as string;
}

/** @param json valid JSON */
export function readKey(json: string, keyField: KeyField): string | undefined {
  const parts = keyField.names.map((name) => readKeyPart(json, name));
  return parts.every((part) => part !== undefined) ? joinKey(parts, keyField) : undefined;
}

/** Gives an object the key fields that it lacks, as its first. */
export function addKeyField(key: string, json: string, keyField: KeyField): string {
  const { names } = keyField;
  const lacking = names.filter((name) => findField(json, name) === undefined);
  if (lacking.length === 0) return json;
  const parts = splitKey(key, keyField);
  const fields = lacking.map((name) =>
    formatProperty(name, JSON.stringify(parts[names.indexOf(name)] ?? '')),
  );
  const rest = json.slice(1).trimStart();
  return rest.startsWith('}') ? `{${fields.join()}}` : `{${fields.join()},${rest}`;
}

/** Parses an item of a JSON array, or a line of NDJSON. @throws SyntaxError */
export function parsePlainRecord(
  number: number,
  text: string,
  field: KeyField,
  limits: ValueLimits,
): ParsedRecord {
  JSON.parse(text);
  const value = compactJson(text);
  const key = readKey(value, field);
  if (key !== undefined) return validateRecord({ number, ...takeBucketField(key, value) }, limits);
  const name = field.names.find((candidate) => readKeyPart(value, candidate) === undefined) ?? '';
  const advice = name.includes(',') ? ' (for a key of several fields, repeat --key)' : '';
  const problem = `no string or number in the field ${JSON.stringify(name)} of ${shorten(value)}${advice}`;
  return { number, problem };
}
