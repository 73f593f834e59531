import { RumeurError } from '../client/connect-browser.ts';
import { isLongInteger, LongInteger, parseExactly } from '../contract/long-integer.ts';

const isObject = (value: unknown): value is object =>
  Object.prototype.toString.call(value) === '[object Object]';

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  isObject(value) && !isLongInteger(value);

export const getField = (record: Record<string, unknown>, name: string): unknown =>
  Object.hasOwn(record, name) ? record[name] : undefined;

/** Compares by content. The order of the fields does not matter. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const fields = Object.entries(a);
  if (fields.length !== Object.keys(b).length) return false;
  return fields.every(([name, value]) => isEqual(value, getField(b as Record<string, unknown>, name)));
}

/** A value that the application changed in place would also change the base of its next write. */
export function freezeDeeply(value: unknown): void {
  // The backend can write bytes, which cannot be frozen.
  if (Object.isFrozen(value) || ArrayBuffer.isView(value)) return;
  // IndexedDB and messages between tabs drop the class.
  if (isLongInteger(value as object)) Object.setPrototypeOf(value, LongInteger.prototype);
  Object.freeze(value);
  for (const field of Object.values(value as object)) freezeDeeply(field);
}

/**
 * Returns what a peer would return after a write of `value`.
 * @throws `VALUE_INVALID` if JSON would silently alter it
 */
export function copyJson(value: unknown): unknown {
  try {
    const text = JSON.stringify(value, checkPart) as string | undefined;
    if (text === undefined) throw new TypeError('it is undefined');
    return parseExactly(text);
  } catch (cause) {
    throw new RumeurError('VALUE_INVALID', `the value is not JSON: ${(cause as Error).message}`, {
      hint: 'use plain objects, arrays, strings, finite numbers, booleans and null',
      cause,
    });
  }
}

/** A replacer for `JSON.stringify`, which passes the container as `this`. */
function checkPart(this: unknown, name: string, part: unknown): unknown {
  const isPrimitive = part === null || typeof part === 'string' || typeof part === 'boolean';
  if (isPrimitive || Number.isFinite(part) || Array.isArray(part) || isObject(part)) return part;
  // JSON omits such a field, but an array would get `null` in its place.
  if (part === undefined && !Array.isArray(this)) return part;
  const type = typeof part === 'number' ? String(part) : Object.prototype.toString.call(part);
  throw new TypeError(name === '' ? `it is ${type}` : `"${name}" is ${type}`);
}
