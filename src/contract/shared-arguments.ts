/* The arguments that several features share, and the checks that a schema cannot express. */
import * as z from 'zod';
import { invalidArgument } from '../model/base/errors.ts';
import type { PutOp, WriteContext } from '../model/write-op.ts';
import { contextFromText } from '../model/policies/client-causal-context.ts';
import { MAX_KEY_BYTES } from '../model/base/ids.ts';
import { describeType } from '../plumbing/describe-type.ts';
import { AttachedValue, checkValueBytes } from './attached-value.ts';
import { type StoredValue, toValueText } from '../model/base/stored-value.ts';
import type { RawOption } from './value-codec.ts';
import { NO_TTL } from '../model/base/time-units.ts';
import { MAX_LIST, MAX_TTL_MS } from './limits.ts';
import { type Options, pickOptions } from './shared-options.ts';
import { type Argument, checkOption, defineArgument, type ParseContext } from './parameter-builders.ts';
import { quote } from '../plumbing/did-you-mean.ts';
import { checkKey, checkKeyPart, checkItem, parseList } from './key-value-validation.ts';

/**
 * A key argument. Keys and values are validated by hand instead of by their schemas,
 * because they have their own error codes.
 */
export const KEY: Argument<string> = {
  name: 'key',
  description: `at most ${MAX_KEY_BYTES} bytes of UTF-8`,
  example: 'city',
  schema: () => z.string().min(1).max(MAX_KEY_BYTES),
  parse: (key) => {
    checkKey(key);
    return key;
  },
};

/** A value argument. The handler receives the value already encoded as the text to store. */
export const VALUE: Argument<string> = {
  name: 'value',
  description: 'any JSON value; numbers keep their full precision',
  example: 'Lyon',
  schema: () => z.unknown(),
  httpBody: 'value',
  parse: (value, { codec, limits }, options) => codec.encode(value, limits, options),
};

/** The value of `set`. If a library client has attached it as bytes, the handler receives those. */
export const STORED_VALUE: Argument<StoredValue> = {
  ...VALUE,
  parse(value, context, options) {
    if (value instanceof AttachedValue) return checkValueBytes(value.bytes, context.limits);
    return VALUE.parse(value, context, options);
  },
  format: toValueText,
};

const toPut = (key: unknown, value: unknown, context: ParseContext, options: RawOption): PutOp => ({
  key: KEY.parse(key, context, options),
  value: VALUE.parse(value, context, options),
});

export const PAIRS: Argument<PutOp[]> = {
  name: '[[key, value], ...]',
  description: 'a list of key-value pairs',
  example: [['city', 'Lyon']],
  schema: () => z.array(z.array(z.unknown()).length(2)).max(MAX_LIST),
  parse: (input, context, options) => parsePairs(input, (key, value) => toPut(key, value, context, options)),
  format: (ops) => ops.map(({ key, value }) => [key, value]),
};

const CHANGE_OPTIONS = pickOptions('ifVersion', 'ttlMs', 'expiresAt', 'tags');
const CHANGE_FIELDS: readonly string[] = ['key', 'value', 'deleted', ...Object.keys(CHANGE_OPTIONS)];

export const CHANGES: Argument<PutOp[]> = {
  name: '[{ key, value }, ...]',
  description:
    'a list of keys, each with a `value` or `deleted: true`; `ifVersion` and `ttlMs` work as in `set`',
  example: [
    { key: 'city', value: 'Lyon' },
    { key: 'country', deleted: true },
  ],
  schema: () => {
    const options = Object.entries(CHANGE_OPTIONS).map(
      ([name, { schema, description }]) => [name, schema().optional().describe(description)] as const,
    );
    const change = z.strictObject({
      key: KEY.schema(),
      value: VALUE.schema().optional(),
      deleted: z.boolean().optional().describe('set to true, without a value, to delete the key'),
      ...Object.fromEntries(options),
    });
    return z.array(change).max(MAX_LIST);
  },
  httpBody: 'changes',
  parse: (input, context, options) =>
    parseChangeList(input, (key, value) => {
      const isDelete = value === undefined;
      if (isDelete) return { key: KEY.parse(key, context, options), value: null };
      return toPut(key, value, context, options);
    }),
  format: (ops) => ops.map(formatChange),
};

function formatChange(op: PutOp & Pick<ParsedOpOptions, 'ttlMs'>): object {
  const change = op.ttlMs === NO_TTL ? { ...op, ttlMs: 'never' } : op;
  return op.value === null ? { ...change, value: undefined, deleted: true } : change;
}

export const SET_MEMBER: Argument<string> = {
  name: 'member',
  description: 'one member of the set',
  example: 'travel',
  schema: () => z.string().max(MAX_KEY_BYTES),
  parse: (member) => {
    checkSetMember(member);
    return member;
  },
};

export const SET_MEMBERS: Argument<string[]> = {
  name: 'member or [members]',
  description: `one member, or a list of at most ${MAX_LIST}`,
  example: ['travel', 'history'],
  schema: () =>
    z.union([z.string().max(MAX_KEY_BYTES), z.array(z.string().max(MAX_KEY_BYTES)).max(MAX_LIST)]),
  parse: parseSetMembers,
};

export const AMOUNT = defineArgument({
  name: 'by',
  description: 'the amount to add; default: 1',
  example: 3,
  optional: true,
  schema: () => z.int().optional(),
  expected: 'an integer',
  hint: `counters hold integers up to ${Number.MAX_SAFE_INTEGER}; for a fraction, count in a smaller unit, such as cents`,
});

/** An argument that identifies a peer. A number is interpreted as a port. */
export const PEER = defineArgument({
  name: 'peer',
  description: 'the URL, name or id of a peer',
  example: 'localhost:3002',
  schema: () => z.union([z.string(), z.int()]),
  expected: 'the URL, name or id of a peer',
});

/** The opposite of `Readonly`. */
export type Mutable<T> = { -readonly [K in keyof T]: T[K] };

type Range = Pick<Options, 'prefix' | 'from' | 'to' | 'after' | 'reverse'>;

/**
 * Returns the key range that the options select. @throws `ARGUMENT_INVALID`, `KEY_INVALID`
 */
export function parseRange({ prefix, from, to, after, reverse }: OptionalFields<Range>): Range {
  if (prefix !== undefined) checkKeyPart(prefix, 'the prefix');
  if (from !== undefined) checkKeyPart(from, 'option "from"');
  if (to !== undefined) checkKeyPart(to, 'option "to"');
  if (after !== undefined) checkKeyPart(after, 'option "after"');
  const range: Mutable<Range> = {};
  if (prefix !== undefined) range.prefix = prefix;
  if (from !== undefined) range.from = from;
  if (to !== undefined) range.to = to;
  if (after !== undefined && after !== '') range.after = after;
  if (reverse !== undefined) range.reverse = reverse;
  return range;
}

/**
 * Validates a set member.
 * @throws `ARGUMENT_INVALID` if it is not a string, `KEY_INVALID`
 */
export function checkSetMember(member: unknown): asserts member is string {
  if (typeof member !== 'string') {
    throw invalidArgument(`a set member must be a string, not ${describeType(member)}`);
  }
  checkKeyPart(member, 'the member');
}

/** Parses one member, or several, into a list. @throws the errors of `checkSetMember` */
function parseSetMembers(input: unknown): string[] {
  const list = typeof input === 'object' ? parseList(input, 'members') : [input];
  return list.map((member) => {
    checkSetMember(member);
    return member;
  });
}

/**
 * The result of checking the shape of a list item. A string says what is wrong with the shape. A function
 * means that the shape is right: calling it validates the content, and builds the op.
 */
type ProblemOrParser<T> = string | (() => T);

/**
 * Parses the argument of `setMany`.
 * @param parseOp validates a key and its value
 * @throws `ARGUMENT_INVALID` unless `input` is a list of pairs; the errors of `parseOp`
 */
const parsePairs = <T>(input: unknown, parseOp: (key: unknown, value: unknown) => T): T[] =>
  parseItems(input, '[key, value] pairs', 'pair', (pair): ProblemOrParser<T> => {
    if (Array.isArray(pair) && pair.length === 2) return () => parseOp(pair[0], pair[1]);
    const found = Array.isArray(pair) ? `an array of length ${pair.length}` : describeType(pair);
    return `must be [key, value], not ${found}`;
  });

/**
 * Parses the argument of `batch`.
 * @param parseOp validates a key and its value. The value is `undefined` for a delete.
 * @throws the same errors as `parsePairs`
 */
const parseChangeList = <T extends object>(
  input: unknown,
  parseOp: (key: unknown, value: unknown) => T,
): (T & Pick<ParsedOpOptions, 'ifVersion' | 'ttlMs' | 'expiresAt' | 'tags'>)[] =>
  parseItems(input, 'changes', 'change', (change) => {
    const expected = '{ key, value } or { key, deleted: true }';
    if (typeof change !== 'object' || change === null) {
      return `must be ${expected}, not ${describeType(change)}`;
    }
    const { key, value, deleted, ...opOptions } = change as Record<string, unknown>;
    const unknown = Object.keys(change).find((name) => !CHANGE_FIELDS.includes(name));
    if (unknown !== undefined) return `has an unknown field ${quote(unknown)}; expected ${expected}`;
    const isDelete = value === undefined && deleted === true;
    const isSet = value !== undefined && (deleted === undefined || deleted === false);
    if (!isDelete && !isSet) return `must be either ${expected}`;
    return () => {
      for (const [name, option] of Object.entries(opOptions)) {
        if (option !== undefined) checkOption(CHANGE_OPTIONS, name, option);
      }
      return Object.assign(parseOp(key, value), parseWriteOptions(opOptions));
    };
  });

/**
 * Parses each item of a list into an op.
 * @param listName names the items in errors about the whole list
 * @param itemName names one item in errors, followed by its index
 */
function parseItems<T>(
  input: unknown,
  listName: string,
  itemName: string,
  checkShape: (item: unknown) => ProblemOrParser<T>,
): T[] {
  return parseList(input, listName).map((item, index) => {
    const problemOrParse = checkShape(item);
    if (typeof problemOrParse === 'string') {
      throw invalidArgument(`${itemName} ${index} ${problemOrParse}; nothing was written`);
    }
    return checkItem(itemName, index, problemOrParse);
  });
}

/** Allows `undefined` for each field, which means the same as omitting the field. */
export type OptionalFields<T> = { readonly [K in keyof T]: T[K] | undefined };

/** The options that apply to one op of a commit. */
export type OpOptions = Pick<
  Options,
  'context' | 'ifVersion' | 'ttlMs' | 'expiresAt' | 'idempotencyKey' | 'tags'
>;

/** Attaches the idempotency key of a commit to its first op. */
export function withIdempotencyKey<T extends object>(
  ops: readonly T[],
  idempotencyKey: string | undefined,
): readonly T[] {
  if (idempotencyKey === undefined) return ops;
  return ops.map((op, i) => (i === 0 ? { ...op, idempotencyKey } : op));
}

type ParsedOpOptions = Omit<OpOptions, 'context' | 'ttlMs'> & {
  readonly context?: WriteContext;
  readonly ttlMs?: number;
};

/**
 * Parses the options of a write, and omits those that are not set.
 * @throws `ARGUMENT_INVALID` for a malformed causal context or version
 */
export function parseWriteOptions(opOptions: OptionalFields<OpOptions>): ParsedOpOptions {
  const { context, ttlMs, expiresAt, idempotencyKey, tags } = opOptions;
  const anyOption = context ?? ttlMs ?? expiresAt ?? idempotencyKey ?? tags;
  if (anyOption === undefined) return parseCondition(opOptions);
  const parsed: Mutable<ParsedOpOptions> = {};
  if (idempotencyKey !== undefined) parsed.idempotencyKey = idempotencyKey;
  if (tags !== undefined) parsed.tags = tags;
  if (context !== undefined) parsed.context = contextFromText(context);
  if (ttlMs !== undefined) parsed.ttlMs = ttlMs === 'never' ? NO_TTL : ttlMs;
  if (expiresAt !== undefined) parsed.expiresAt = expiresAt;
  return Object.assign(parsed, parseCondition(opOptions));
}

/**
 * Returns the expiry time of a value in milliseconds since 1970, or `undefined` if it never expires.
 * @throws `ARGUMENT_INVALID` if both options are given, or if `expiresAt` is more than `MAX_TTL_MS` from now
 */
export function resolveExpiry(
  { ttlMs, expiresAt }: OptionalFields<Pick<ParsedOpOptions, 'ttlMs' | 'expiresAt'>>,
  now: number,
): number | undefined {
  if (expiresAt === undefined) return ttlMs === undefined || ttlMs === NO_TTL ? undefined : now + ttlMs;
  if (ttlMs !== undefined) throw invalidArgument('give either a TTL or expiresAt, not both');
  if (expiresAt > now + MAX_TTL_MS) throw invalidArgument('expiresAt must be at most ten years from now');
  return expiresAt;
}

/**
 * The object shared by all writes that have no condition. Most writes have none, so sharing it avoids an
 * allocation per write.
 */
const NO_CONDITION = Object.freeze({});

function parseCondition({ ifVersion }: { readonly ifVersion?: unknown }): { ifVersion?: string | null } {
  if (ifVersion === undefined) return NO_CONDITION;
  if (ifVersion === null || ifVersion === '*') return { ifVersion };
  if (typeof ifVersion === 'string' && isDot(ifVersion)) return { ifVersion };
  const found = typeof ifVersion === 'string' ? quote(ifVersion) : describeType(ifVersion);
  throw invalidArgument(
    `ifVersion must be the version of a write, null or "*", not ${found}`,
    'use the version returned by entry() or by a previous write',
  );
}

/** Returns whether the text has the form of a version: `writerId.seq`. */
export const isDot = (text: string): boolean => /^[\w-]{21}\.\d{1,16}$/.test(text);
