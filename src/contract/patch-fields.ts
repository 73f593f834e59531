/** Validates the arguments of a patch. Browsers load this module, so it must not load Zod. */
import { invalidArgument, RumeurError } from '../model/base/errors.ts';
import {
  describeJsonType,
  formatProperty,
  getPropertyText,
  listProperties,
} from '../model/base/json-text.ts';
import { isRecord } from '../model/base/is-json.ts';
import type { FieldChange } from '../model/write-op.ts';
import { checkFieldCount } from '../model/base/check-field-count.ts';

const MAX_QUOTED_FIELD_LENGTH = 64;

export const quoteField = (name: string): string => JSON.stringify(name.slice(0, MAX_QUOTED_FIELD_LENGTH));

/**
 * Returns the changes of a patch. If `fields` has a name twice, the last value counts.
 * @param fields the stored text of a value
 * @throws `VALUE_INVALID` unless it is an object; `ARGUMENT_INVALID`
 */
export function listFieldChanges(fields: string, remove: readonly string[] = []): FieldChange[] {
  if (!fields.startsWith('{')) throw createFieldsError(describeJsonType(fields));
  checkFieldCount('patch', fields);
  const changes = new Map<string, string | null>(listProperties(fields));
  for (const name of remove) {
    if (changes.get(name)) {
      throw invalidArgument(
        `the patch both sets and removes the field ${quoteField(name)}`,
        'do only one of them',
      );
    }
    changes.set(name, null);
  }
  if (changes.has('__proto__')) {
    throw new RumeurError('VALUE_INVALID', 'a patch must not have a field named "__proto__"', {
      hint: 'rename the field, because JavaScript treats that name as the prototype of an object',
    });
  }
  return [...changes];
}

export const createFieldsError = (found: string): RumeurError =>
  new RumeurError('VALUE_INVALID', `the fields of a patch must be an object, not ${found}`, {
    hint: 'pass an object such as {"price": 550}, or replace the whole value with set',
  });

/**
 * Returns a parsed item of a batch or a transaction, with its `value` or `patch` as JSON text. Their numbers then keep
 * their precision.
 * @param json the text of the item
 */
export function keepValueText(item: unknown, json: string): unknown {
  if (!isRecord(item)) return item;
  const name = 'value' in item ? 'value' : 'patch';
  return name in item ? { ...item, [name]: getPropertyText(json, name) } : item;
}

/** The inverse of `listFieldChanges`. */
export function formatFieldChanges(changes: Iterable<FieldChange>): { fields: string; remove: string[] } {
  const properties: string[] = [];
  const remove: string[] = [];
  for (const [name, text] of changes) {
    if (text === null) remove.push(name);
    else properties.push(formatProperty(name, text));
  }
  return { fields: `{${properties.join(',')}}`, remove };
}
