import { RumeurError } from '../client/connect-browser.ts';
import { copyJson, isRecord } from './json.ts';
import { isUserKey } from './receipt.ts';

const OPTION_TYPES: Readonly<Record<string, readonly string[]>> = {
  name: ['string'],
  bucket: ['string'],
  prefix: ['string'],
  subject: ['string', 'undefined'],
  connect: ['function'],
  resolve: ['function', 'undefined'],
};

export const createArgumentError = (message: string, hint?: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint });

/** @throws `ARGUMENT_INVALID` unless `value` is an object with no other fields */
export function checkFields(
  value: unknown,
  what: string,
  names: readonly string[],
): asserts value is Record<string, unknown> {
  const hint = `valid fields: ${names.join(', ')}`;
  if (!isRecord(value)) throw createArgumentError(`${what} must be an object`, hint);
  const unknown = Object.keys(value).find((name) => !names.includes(name));
  if (unknown !== undefined) throw createArgumentError(`unknown field "${unknown}" in ${what}`, hint);
}

/** @throws `ARGUMENT_INVALID` */
export function checkOptions(options: unknown): void {
  checkFields(options, 'the options', Object.keys(OPTION_TYPES));
  for (const [name, types] of Object.entries(OPTION_TYPES)) {
    if (types.includes(typeof options[name])) continue;
    throw createArgumentError(`option "${name}" must be a ${types[0]}, not ${typeof options[name]}`);
  }
}

/** @throws `ARGUMENT_INVALID`, `KEY_INVALID` */
export function checkKey(prefix: string, key: unknown): asserts key is string {
  if (typeof key !== 'string') throw createArgumentError(`a key must be a string, not ${typeof key}`);
  if (!isUserKey(prefix, key)) {
    throw new RumeurError('KEY_INVALID', `the key "${key}" is not part of the local copy`, {
      hint: `start it with "${prefix}", but not with "${prefix}~receipt/"`,
    });
  }
}

/** `undefined` means absent. A change that names no base lacks that field. */
export interface ParsedChange {
  readonly value: unknown;
  readonly base?: unknown;
}

/**
 * Returns a copy of each change by key. The last change of a key wins. Only a peer
 * knows the limits on sizes, so a write that exceeds them is rejected later.
 * @throws `ARGUMENT_INVALID`, `KEY_INVALID`, `VALUE_INVALID`
 */
export function parseChanges(prefix: string, changes: unknown): Map<string, ParsedChange> {
  const isList = typeof changes === 'object' && changes !== null && Symbol.iterator in changes;
  if (!isList) throw createArgumentError('the changes must be a list');
  const parsed = new Map<string, ParsedChange>();
  for (const change of changes as Iterable<unknown>) {
    checkFields(change, 'a change', ['key', 'value', 'deleted', 'base']);
    const { key, value, deleted, base } = change;
    checkKey(prefix, key);
    if (deleted === true && value !== undefined) throw createArgumentError('a delete must not have a value');
    const copy = { value: deleted === true ? undefined : copyJson(value) };
    const baseCopy = base === undefined ? undefined : copyJson(base);
    parsed.set(key, 'base' in change ? { ...copy, base: baseCopy } : copy);
  }
  return parsed;
}
