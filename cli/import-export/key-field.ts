/** Files of plain records, such as CSV rows. A whole record is a value, and one of its fields gives the key. */
import { compactJson, getPropertyText } from '../../src/model/base/json-text.ts';
import type { ValueLimits } from '../../src/contract/key-value-validation.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { type CommandContext, getTextOption } from '../command.ts';
import { takeBucketField } from './bucket-field.ts';
import { type FileFormat, isTabular } from './files.ts';
import { type ParsedRecord, validateRecord } from './record-format.ts';

/** The options `--key` and `--prefix`. The key of a record is the prefix, followed by the field's value. */
export interface KeyField {
  readonly name: string;
  readonly prefix: string;
}

/** @throws RumeurError `ARGUMENT_INVALID` if the format needs `--key` */
export function getKeyField(context: CommandContext, format: FileFormat): KeyField | undefined {
  const name = getTextOption(context, 'key');
  if (name !== undefined) return { name, prefix: getTextOption(context, 'prefix') ?? '' };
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

/**
 * Returns the key of a record, if its field is a number, a non-empty string or an id of MongoDB.
 * @param json valid JSON
 */
export function readKey(json: string, { name, prefix }: KeyField): string | undefined {
  const found = findField(json, name) ?? '';
  const field = WRAPPED_ID.exec(found)?.[1] ?? found;
  // Use the number's text, because parsing could round it.
  if (/^-?\d/.test(field)) return prefix + field;
  if (!field.startsWith('"') || field === '""') return undefined;
  return prefix + (JSON.parse(field) as string);
}

/** Gives an object without the key field that field, as its first. Returns any other value as it is. */
export function addKeyField(key: string, json: string, { name, prefix }: KeyField): string {
  const lacksField = json.startsWith('{') && findField(json, name) === undefined;
  if (!lacksField) return json;
  const field = `${JSON.stringify(name)}:${JSON.stringify(key.slice(prefix.length))}`;
  const rest = json.slice(1).trimStart();
  return rest.startsWith('}') ? `{${field}}` : `{${field},${rest}`;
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
  const problem = `no string or number in the field ${JSON.stringify(field.name)} of ${shorten(value)}`;
  return { number, problem };
}

const MAX_QUOTED_CHARACTERS = 80;

/** Shortens input for a message. */
export const shorten = (text: string): string =>
  text.length > MAX_QUOTED_CHARACTERS ? `${text.slice(0, MAX_QUOTED_CHARACTERS)}…` : text;
