import { RumeurError } from '../model/base/errors.js';

/** Bounds of what one write may carry. */
export interface ValueLimits {
  /** UTF-8 bytes of a key. */
  readonly keyBytes: number;
  /** UTF-8 bytes of a value's JSON text. */
  readonly valueBytes: number;
  /** Objects and arrays within each other: 0 for a plain number, 1 for `[]`, 2 for `[[]]`. */
  readonly valueDepth: number;
}

interface Level {
  readonly container: object;
  /** The members' names; `undefined` for an array. */
  readonly names: readonly string[] | undefined;
  readonly size: number;
  /** The member that is being looked at. */
  at: number;
}

/**
 * Refuses what `JSON.stringify` would falsify without a word, what is nested too deep, and what is certainly too large. It
 * keeps its own stack, so that no nesting and no cycle can overflow the process's.
 * @throws `VALUE_INVALID`, `VALUE_TOO_LARGE`
 */
export function checkJson(value: unknown, limits: ValueLimits): void {
  const levels: Level[] = [];
  // A lower bound of the text's size: it ends early what shares its parts so often that its text is endless.
  let size = lookAt(spokenFor(value, ''), levels, limits);
  for (let level = levels.at(-1); level !== undefined; level = levels.at(-1)) {
    if (++level.at >= level.size) {
      levels.pop();
      continue;
    }
    const name = level.names?.[level.at] ?? '';
    const given = level.names
      ? (level.container as Record<string, unknown>)[name]
      : (level.container as unknown[])[level.at];
    const member = spokenFor(given, name);
    if (level.names && isLeftOut(member)) continue;
    size += lookAt(member, levels, limits) + name.length;
    if (size > limits.valueBytes) throw tooLarge(`more than ${limits.valueBytes}`, limits);
  }
}

/** Members that JSON leaves out of an object. In a list they would become `null`. */
const isLeftOut = (member: unknown): boolean =>
  member === undefined || typeof member === 'function' || typeof member === 'symbol';

/** Checks one value and opens it when it has members; returns the least number of characters it takes. */
function lookAt(value: unknown, levels: Level[], limits: ValueLimits): number {
  if (typeof value === 'string') return value.length + 2;
  if (value === null || typeof value === 'boolean' || (typeof value === 'number' && Number.isFinite(value)))
    return 1;
  if (typeof value !== 'object') throw refuse(levels, value);
  const isArray = Array.isArray(value);
  if (!isArray && !isPlain(value)) throw refuse(levels, value);
  if (levels.length >= limits.valueDepth) throw tooDeep(whereTooDeep(levels, value), limits);
  const names = isArray ? undefined : Object.keys(value);
  levels.push({ container: value, names, size: names?.length ?? (value as unknown[]).length, at: -1 });
  return 2;
}

/** What an object with `toJSON` says of itself, and what is in a boxed string, number or boolean. */
function spokenFor(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null || isBinary(value)) return value;
  const kind = kindOf(value);
  if (speaks(value)) {
    // An invalid date would say that it is `null`.
    return kind === 'Date' && Number.isNaN(Number(value)) ? NaN : value.toJSON(name);
  }
  return kind === 'String' || kind === 'Number' || kind === 'Boolean' ? value.valueOf() : value;
}

const speaks = (value: object): value is { toJSON(name: string): unknown } =>
  'toJSON' in value && typeof value.toJSON === 'function';

/** Whether the members of an object are all that there is to it: so of instances of classes, and not of a `Map` or an `Error`. */
const isPlain = (value: object): boolean => kindOf(value) === 'Object' && !(Symbol.iterator in value);

/** What the language takes it for, whatever realm it is from. */
const kindOf = (value: object): string => Object.prototype.toString.call(value).slice('[object '.length, -1);

function refuse(levels: readonly Level[], culprit: unknown): RumeurError {
  const [what, hint] = whyNot(culprit);
  return invalid(`JSON does not carry ${what}, found at ${pathOf(levels)}`, { hint });
}

function whyNot(culprit: unknown): [what: string, hint: string] {
  if (culprit === undefined) return ['undefined', 'write null, or leave it out'];
  if (typeof culprit === 'bigint')
    return ['a bigint', 'write it as a string, or as JSON text with { raw: true }'];
  if (typeof culprit === 'number') return [String(culprit), 'write null or a string'];
  if (typeof culprit !== 'object' || culprit === null) return [describe(culprit), 'leave it out'];
  if (isBinary(culprit)) return ['binary data', 'bytes are a value of their own: a Uint8Array'];
  const { constructor }: { constructor?: unknown } = culprit;
  const what =
    typeof constructor === 'function' && constructor !== Object
      ? `an instance of ${constructor.name}`
      : 'this kind of object';
  return [what, 'write it as a plain object, an array or a string'];
}

/** A cycle is the likeliest reason for endless nesting, and worth its own word. */
function whereTooDeep(levels: readonly Level[], value: object): string {
  const chain = [...levels.map(({ container }) => container), value];
  const seen = new Set<object>();
  const repeated = chain.findIndex((container) => seen.size === seen.add(container).size);
  return repeated < 0 ? '' : `: it contains itself, at ${pathOf(levels.slice(0, repeated))}`;
}

/** `$.a[3]["odd name"]`, shortened in the middle when it is very long. */
function pathOf(levels: readonly Level[]): string {
  let path = '$';
  for (const { names, at } of levels) path += names === undefined ? `[${at}]` : memberPath(names[at] ?? '');
  return path.length <= 200 ? path : `${path.slice(0, 100)}...${path.slice(-97)}`.toWellFormed();
}

export const memberPath = (name: string): string =>
  /^[A-Za-z_$][\w$]*$/.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;

const isBinary = (value: unknown): boolean =>
  ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof Blob;

/** What a thing is, for a message, without showing what it holds. */
export function describe(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (Array.isArray(value)) return 'an array';
  if (isBinary(value)) return 'binary data';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

export const invalid = (message: string, options: { hint?: string; cause?: unknown } = {}): RumeurError =>
  new RumeurError('VALUE_INVALID', message, options);

export const tooDeep = (where: string, { valueDepth }: ValueLimits): RumeurError =>
  invalid(`the value is nested deeper than ${valueDepth} levels${where}`, {
    hint: 'flatten it, or spread it over several keys',
  });

export const tooLarge = (found: string, { valueBytes }: ValueLimits): RumeurError =>
  new RumeurError(
    'VALUE_TOO_LARGE',
    `the value has ${found} bytes as JSON text, the limit is ${valueBytes}`,
    { hint: 'spread it over several keys, or raise limits.valueBytes on every peer' },
  );
