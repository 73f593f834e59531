/**
 * Keeps the digits of an integer that a JavaScript number would round, such as a 64-bit id from another
 * language. A number that JavaScript wrote always stays a number.
 */

/** The only field of a `LongInteger`. Its name also identifies a copy that has lost the class. */
const DIGITS = '~digits';
/** The JSON text of such a copy, as `structuredClone` or IndexedDB makes it. */
const COPY = /\{"~digits":"(-?[1-9]\d+)"\}/g;

export class LongInteger {
  declare readonly '~digits': string;

  constructor(digits: string) {
    this[DIGITS] = digits;
    Object.freeze(this);
  }

  toString(): string {
    return this[DIGITS];
  }

  valueOf(): bigint {
    return BigInt(this[DIGITS]);
  }

  toJSON(): unknown {
    // TypeScript 6, which TypeDoc uses, does not declare this function.
    return (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(this[DIGITS]);
  }
}

/** Like `JSON.parse`, but returns a `LongInteger` for each integer whose digits would change. */
export function parseExactly(text: string): unknown {
  const value: unknown = JSON.parse(text);
  // A reviver is several times slower, and a search of the text costs more than a walk of the result.
  return hasLargeNumber(value) ? JSON.parse(text, keepDigits as () => unknown) : value;
}

export function stringifyExactly(value: unknown): string {
  const text = JSON.stringify(value);
  if (!text.includes(DIGITS)) return text;
  return text.replace(COPY, (copy, digits: string) => (isRounded(digits) ? digits : copy));
}

/** Returns the JSON text of a copy, which `stringifyExactly` turns into the integer again. */
export const formatCopy = (digits: string): string => `{"${DIGITS}":"${digits}"}`;

/** Whether the object is a `LongInteger` or a copy of one. An application's own object may have the field too. */
export function isLongInteger(value: object): value is Pick<LongInteger, typeof DIGITS> {
  const digits = (value as Record<string, unknown>)[DIGITS];
  return typeof digits === 'string' && isRounded(digits) && Object.keys(value).length === 1;
}

/** Whether the text is an integer that JavaScript would print with other digits. */
export const isRounded = (text: string): boolean =>
  /^-?[1-9]\d{15,}$/.test(text) && text !== String(Number(text));

function hasLargeNumber(value: unknown): boolean {
  if (typeof value === 'object') return containsLargeNumber(value);
  return typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
}

/** A separate function, so that V8 can inline the check of a primitive into these loops. */
function containsLargeNumber(container: object | null): boolean {
  if (Array.isArray(container)) return container.some(hasLargeNumber);
  for (const name in container) {
    if (hasLargeNumber((container as Record<string, unknown>)[name])) return true;
  }
  return false;
}

function keepDigits(_name: string, value: unknown, { source = '' }: { source?: string }): unknown {
  return isRounded(source) ? new LongInteger(source) : value;
}
