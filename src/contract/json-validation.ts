import { RumeurError } from '../model/base/errors.ts';
import { describeType, isBinary } from '../plumbing/describe-type.ts';
import { PATH_HEAD_LENGTH, PATH_TAIL_LENGTH, MAX_PATH_LENGTH } from './limits.ts';

/** The size limits of one write. */
export interface ValueLimits {
  /** The maximum size of a value's JSON text, in UTF-8 bytes. */
  readonly valueBytes: number;
  /** The maximum nesting depth. A plain number has depth 0, `[]` has depth 1, and `[[]]` has depth 2. */
  readonly valueDepth: number;
}

interface Level {
  readonly container: object;
  /** The property names; `undefined` for an array. */
  readonly names: readonly string[] | undefined;
  readonly size: number;
  /** The index of the property or item being checked; -1 before the first one. */
  at: number;
}

/**
 * Rejects a value that `JSON.stringify` would silently alter, that is nested too deeply, or that is certainly
 * too large. Uses an explicit stack, so deep nesting and cycles cannot overflow the call stack.
 * @throws `VALUE_INVALID`, `TOO_LARGE`
 */
export function checkJson(value: unknown, limits: ValueLimits): void {
  const levels: Level[] = [];
  // `minLength` is a lower bound on the length of the JSON text. Tracking it lets the check stop early. This
  // matters for an object that refers to the same nested objects many times: it is small in memory, but would
  // serialise to a huge text.
  let minLength = visit(unwrap(value, ''), levels, limits);
  for (let level = levels.at(-1); level !== undefined; level = levels.at(-1)) {
    level.at++;
    if (level.at >= level.size) {
      levels.pop();
      continue;
    }
    const name = level.names?.[level.at] ?? '';
    const original = level.names
      ? (level.container as Record<string, unknown>)[name]
      : (level.container as unknown[])[level.at];
    const child = unwrap(original, name);
    if (level.names && isOmitted(child)) continue;
    minLength += visit(child, levels, limits) + name.length;
    if (minLength > limits.valueBytes) throw valueTooLarge(`more than ${limits.valueBytes}`, limits);
  }
}

/**
 * Returns whether `JSON.stringify` omits a property with this value. In an array, such a value becomes `null`
 * instead.
 */
const isOmitted = (child: unknown): boolean =>
  child === undefined || typeof child === 'function' || typeof child === 'symbol';

/** Checks one value, and pushes it onto `levels` if it is a container. Returns its minimum length as text. */
function visit(value: unknown, levels: Level[], limits: ValueLimits): number {
  // A string has two quotes, and a container has two brackets.
  if (typeof value === 'string') return value.length + 2;
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return 1;
  if (typeof value !== 'object') throw createUnsupportedError(levels, value);
  const isArray = Array.isArray(value);
  if (!isArray && !isPlain(value)) throw createUnsupportedError(levels, value);
  if (levels.length >= limits.valueDepth) throw valueTooDeep(describeCycle(levels, value), limits);
  const names = isArray ? undefined : Object.keys(value);
  const size = names ? names.length : (value as unknown[]).length;
  levels.push({ container: value, names, size, at: -1 });
  return 2;
}

/** Applies `toJSON`, and unboxes a boxed string, number or boolean. */
function unwrap(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null || isBinary(value)) return value;
  const kind = getTypeTag(value);
  if (hasToJson(value)) {
    // The `toJSON` of an invalid date returns `null`, which would hide the error.
    const isInvalidDate = kind === '[object Date]' && Number.isNaN(Number(value));
    return isInvalidDate ? NaN : value.toJSON(name);
  }
  return BOXED_TAGS.has(kind) ? value.valueOf() : value;
}

const BOXED_TAGS = new Set(['[object String]', '[object Number]', '[object Boolean]']);

export const hasToJson = (value: object): value is { toJSON(name?: string): unknown } =>
  'toJSON' in value && typeof value.toJSON === 'function';

/**
 * Returns whether an object keeps all its data in ordinary properties. This is true for class instances, but
 * false for a `Map` or an `Error`.
 */
const isPlain = (value: object): boolean =>
  getTypeTag(value) === '[object Object]' && !(Symbol.iterator in value);

/** Returns the built-in type tag of an object, such as `[object Date]`. Works across JavaScript realms. */
export const getTypeTag = (value: unknown): string => Object.prototype.toString.call(value);

function createUnsupportedError(levels: readonly Level[], value: unknown): RumeurError {
  const [what, hint] = describeUnsupported(value);
  return invalidValue(`JSON cannot represent ${what}, found at ${formatPath(levels)}`, { hint });
}

function describeUnsupported(value: unknown): [what: string, hint: string] {
  if (value === undefined) return ['undefined', 'use null, or omit it'];
  if (typeof value === 'bigint') return ['a bigint', 'write it as a string'];
  if (typeof value === 'number') return [String(value), 'use null or a string'];
  if (typeof value !== 'object' || value === null) return [describeType(value), 'omit it'];
  if (isBinary(value)) {
    return ['binary data', 'store binary data as the whole value, in a Uint8Array'];
  }
  const { constructor }: { constructor?: unknown } = value;
  const what =
    typeof constructor === 'function' && constructor !== Object
      ? `an instance of ${constructor.name}`
      : 'this object';
  return [what, 'convert it to a plain object, an array or a string'];
}

/**
 * Returns a suffix for the "nested too deeply" error that gives the location of a circular reference, if the
 * value has one. A circular reference is the usual cause of excessive nesting.
 */
function describeCycle(levels: readonly Level[], value: object): string {
  const chain = [...levels.map(({ container }) => container), value];
  // Find the first container that also occurs earlier in the chain.
  const repeated = chain.findIndex((container, index) => chain.indexOf(container) < index);
  return repeated < 0 ? '' : `: it contains itself, at ${formatPath(levels.slice(0, repeated))}`;
}

/** Formats a path such as `$.a[3]["odd name"]`. A very long path is shortened in the middle. */
function formatPath(levels: readonly Level[]): string {
  let path = '$';
  for (const { names, at } of levels) {
    path += names === undefined ? `[${at}]` : formatPropertyPath(names[at] ?? '');
  }
  if (path.length <= MAX_PATH_LENGTH) return path;
  return `${path.slice(0, PATH_HEAD_LENGTH)}...${path.slice(-PATH_TAIL_LENGTH)}`.toWellFormed();
}

/** Returns `.name` if the name is a JavaScript identifier, and otherwise `["name"]`. */
export const formatPropertyPath = (name: string): string =>
  /^[A-Za-z_$][\w$]*$/.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;

export const invalidValue = (
  message: string,
  options: { hint?: string; cause?: unknown } = {},
): RumeurError => new RumeurError('VALUE_INVALID', message, options);

export const valueTooDeep = (where: string, { valueDepth }: ValueLimits): RumeurError =>
  invalidValue(`the value is nested deeper than ${valueDepth} levels${where}`, {
    hint: 'flatten the value, or split it across several keys',
  });

export const valueTooLarge = (found: string, { valueBytes }: ValueLimits): RumeurError =>
  new RumeurError('TOO_LARGE', `the value is ${found} bytes as JSON text; the limit is ${valueBytes}`, {
    hint: 'split the value across several keys, or raise limits.valueBytes on every peer',
  });
