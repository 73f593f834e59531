import { RumeurError } from '../client/connect-browser.ts';
import { isRecord } from './json.ts';
import { createArgumentError } from './validation.ts';

/**
 * Returns a copy of `current` with the changes of a patch. It refuses what a peer refuses.
 * @throws `NOT_FOUND`, `VALUE_INVALID`, `ARGUMENT_INVALID`
 */
export function patchObject(key: string, current: unknown, fields: unknown, remove: unknown = []): object {
  const isNameList = Array.isArray(remove) && remove.every((name) => typeof name === 'string');
  if (!isNameList) throw createArgumentError('option "remove" must be a list of strings');
  if (!isRecord(fields)) throw new RumeurError('VALUE_INVALID', 'the fields of a patch must be an object');
  const removed = new Set(remove);
  if (Object.hasOwn(fields, '__proto__') || removed.has('__proto__')) {
    throw new RumeurError('VALUE_INVALID', 'a patch must not have a field named "__proto__"');
  }
  for (const [name, value] of Object.entries(fields)) {
    if (removed.has(name)) throw createArgumentError(`the patch both sets and removes the field "${name}"`);
    if (value === undefined) {
      throw createArgumentError(`the field "${name}" is undefined`, 'leave it out, or list it in "remove"');
    }
  }
  const hint = 'write the whole object with set';
  if (current === undefined) throw new RumeurError('NOT_FOUND', `"${key}" has no value to patch`, { hint });
  if (!isRecord(current)) {
    throw new RumeurError('VALUE_INVALID', `the value of "${key}" is no object`, { hint });
  }
  const patched = Object.entries({ ...current, ...fields });
  return Object.fromEntries(patched.filter(([name]) => !removed.has(name)));
}
