/**
 * Arguments and options of operations. Each has a Zod schema, which determines its type, validation, error
 * message and JSON Schema. A schema is built on first use, which keeps start-up fast.
 */
import * as z from 'zod';
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import { type ValueLimits } from './json-validation.ts';
import { describeType } from '../plumbing/describe-type.ts';
import type { RawOption, ValueCodec } from './value-codec.ts';
import { MAX_LIST, MAX_TTL_MS } from './limits.ts';
import { isLongInteger, stringifyExactly } from './long-integer.ts';
import { didYouMean, quote } from '../plumbing/did-you-mean.ts';
import { isRecord } from '../model/base/is-json.ts';

/** An error message quotes a value only up to this length. */
const MAX_QUOTED_LENGTH = 50;

export interface Parameter<T = unknown> {
  readonly description: string;
  readonly schema: () => z.ZodType<T>;
  /** An example value for the reference docs. Every argument provides one. */
  readonly example?: unknown;
}

/** One option: a property of the options object that follows the positional arguments. */
export interface Option<T = unknown> extends Parameter<T> {
  /**
   * If set, an HTTP request must write this flag with an explicit `=true`. This prevents `?all=$VAR` from
   * deleting everything when the shell variable is unset.
   */
  readonly destructive?: true;
  /** Over HTTP one query parameter may hold several items, separated by commas. */
  readonly commaSeparated?: true;
  /** Describes a limit that JSON Schema cannot express, for the error message. */
  readonly furtherLimit?: string;
}

export type OptionSet = Readonly<Record<string, Option>>;

/** The options object of an `OptionSet`: `{ limit: Option<number> }` becomes `{ limit?: number }`. */
export type InferOptions<S extends OptionSet> = {
  readonly [K in keyof S]?: S[K] extends Option<infer T> ? T : never;
};

/** The caller-specific settings that argument parsers use. */
export interface ParseContext {
  readonly limits: ValueLimits;
  readonly codec: ValueCodec;
}

/** A positional argument. `T` is the type that the handler receives. */
export interface Argument<T = unknown> extends Parameter {
  /** The name in usage lines and error messages. */
  readonly name: string;
  /**
   * Marks the argument as optional. Only the last argument may be optional, and an optional argument must not
   * be an object.
   */
  readonly optional?: true;
  /** Set to keep the argument out of the audit log. */
  readonly secret?: true;
  /**
   * Set if the argument is sent as the HTTP body, which is a value, the fields of a patch or a list of changes.
   * Numbers in the body keep their full precision.
   */
  readonly httpBody?: 'value' | 'fields' | 'changes';
  /** Validates and converts the argument. @throws RumeurError */
  readonly parse: (value: unknown, context: ParseContext, options: RawOption) => T;
  /** Converts a parsed argument back to one with values as stored text. Default: the parsed argument. */
  format?(parsed: T): unknown;
}

function memoize<T>(build: () => T): () => T {
  let built: T | undefined;
  return () => {
    built ??= build();
    return built;
  };
}

export const defineOption = <T>(
  description: string,
  schema: () => z.ZodType<T>,
  more?: Pick<Option, 'example' | 'destructive' | 'commaSeparated' | 'furtherLimit'>,
): Option<T> => ({ description, schema: memoize(schema), ...more });

export const textOption = (description: string, example?: string): Option<string> =>
  defineOption(description, () => z.string(), { example });

export const flagOption = (
  description: string,
  more?: Pick<Option, 'destructive' | 'example'>,
): Option<boolean> => defineOption(description, () => z.boolean(), more);

export const integerOption = (description: string, min: number, max: number): Option<number> =>
  defineOption(description, () => z.int().min(min).max(max));

export const ttlOption = (description: string): Option<number | 'never'> =>
  defineOption(description, () => z.union([z.int().min(1).max(MAX_TTL_MS), z.enum(['never'])]));

/** The option `ttlMs` of a lock, an invitation or a token. */
export const VALIDITY_OPTION = integerOption('the validity period in milliseconds', 1, MAX_TTL_MS);

/**
 * A string of 1 to `max` UTF-16 code units. The refinement is needed because Zod's `max` counts code points.
 */
export const boundedString = (max: number): z.ZodString =>
  z
    .string()
    .min(1)
    .max(max)
    .refine((text) => text.length <= max);

interface ArgumentDefinition<T> extends Omit<Argument, 'parse' | 'schema' | 'format'> {
  readonly schema: () => z.ZodType<T>;
  /** Completes the error message "argument x must be ...". Default: derived from the schema. */
  readonly expected?: string;
  readonly hint?: string;
}

/** Defines an argument that is validated by its schema. An invalid value fails with `ARGUMENT_INVALID`. */
export function defineArgument<T>({
  expected,
  hint,
  ...definition
}: ArgumentDefinition<T>): Omit<Argument, 'parse' | 'format'> & { readonly parse: (value: unknown) => T } {
  const argument = { ...definition, schema: memoize(definition.schema) };
  const parse = (value: unknown): T => {
    if (accepts(argument, value)) return value as T;
    const schema = toJsonSchema(argument);
    const problem = `must be ${expected ?? describeSchema(schema)}, not ${describeValue(schema, value)}`;
    throw invalidArgument(`argument ${argument.name} ${problem}`, hint);
  };
  return { ...argument, parse };
}

/** A compiled schema validates about ten times as fast. */
const compiledSchemas = new WeakMap<Parameter, z.ZodType>();
const compileSchema = ({ schema }: Parameter): z.ZodType => z.compile(schema());

/**
 * Validates a value. Oversized lists are rejected before Zod sees them, because Zod would report every bad
 * item.
 */
function accepts(parameter: Parameter, value: unknown): boolean {
  if (Array.isArray(value) && value.length > MAX_LIST) return false;
  return z.validate(compiledSchemas.getOrInsertComputed(parameter, compileSchema), value);
}

/**
 * Validates one option.
 * @param validOptions the options of the operation
 * @param createError builds the error from the problem and a hint
 */
export function checkOption(
  validOptions: OptionSet,
  name: string,
  value: unknown,
  createError: (problem: string, hint?: string) => RumeurError = invalidArgument,
): void {
  const option = Object.hasOwn(validOptions, name) ? validOptions[name] : undefined;
  if (option === undefined) {
    const names = Object.keys(validOptions);
    const list =
      names.length === 0 ? 'this operation takes no options' : `valid options: ${names.join(', ')}`;
    throw createError(`unknown option ${quote(name)}`, didYouMean(name, names, list));
  }
  if (accepts(option, value)) return;
  const schema = toJsonSchema(option);
  const expected = [describeSchema(schema), option.furtherLimit].filter(Boolean).join(', ');
  throw createError(`option "${name}" must be ${expected}, not ${describeValue(schema, value)}`);
}

/** The part of JSON Schema that parameters and the reference page use. */
export interface JsonSchema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly pattern?: string;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly items?: JsonSchema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | false;
  readonly description?: string;
  readonly examples?: readonly unknown[];
}

const jsonSchemas = new WeakMap<Parameter, JsonSchema>();

/** Returns the JSON Schema of a parameter, with its description and example. The result is cached. */
export function toJsonSchema(parameter: Parameter): JsonSchema {
  return jsonSchemas.getOrInsertComputed(parameter, () => {
    const { description, example } = parameter;
    const generated = { ...z.toJSONSchema(parameter.schema()) };
    delete generated.$schema;
    return { ...generated, description, ...(example !== undefined && { examples: [example] }) } as JsonSchema;
  });
}

/** Returns whether a schema, or one of its alternatives, has this JSON type. */
export function allowsType({ type, anyOf = [] }: JsonSchema, wanted: string): boolean {
  if (type === wanted) return true;
  if (typeof type === 'object' && type.includes(wanted)) return true;
  return anyOf.some((alternative) => allowsType(alternative, wanted));
}

function describeSchema(schema: JsonSchema): string {
  const { type = '', anyOf, minimum, maximum, maxLength, items = {}, maxItems } = schema;
  if (anyOf) return anyOf.map(describeSchema).join(' or ');
  if (schema.enum) return schema.enum.join(' or ');
  if (typeof type === 'object') return type.map((name) => describeSchema({ type: name })).join(' or ');
  if (type === 'integer') return `an integer from ${minimum} to ${maximum}`;
  if (type === 'array') return `a list of at most ${maxItems} items, each ${describeSchema(items)}`;
  if (type === 'boolean') return 'true or false';
  if (type !== 'string') return type;
  if (maxLength !== undefined) return `a string of 1 to ${maxLength} characters`;
  if (schema.pattern !== undefined) return `a string that matches ${schema.pattern}`;
  return 'a string';
}

/**
 * Formats a value for an error message. A short value of the expected type is quoted. For any other value,
 * only its type or its size is shown.
 */
function describeValue(schema: JsonSchema, value: unknown): string {
  if (typeof value === 'number') return String(value);
  if (isRecord(value) && isLongInteger(value)) return stringifyExactly(value);
  const isList = Array.isArray(value) && allowsType(schema, 'array');
  if (isList && value.length > (schema.maxItems ?? MAX_LIST)) return `${value.length} items`;
  const text = canQuote(schema, value) ? JSON.stringify(value) : undefined;
  if (text !== undefined && text.length <= MAX_QUOTED_LENGTH) return text;
  if (isList) return describeList(value, schema.items?.maxLength);
  return text === undefined ? describeType(value) : describeLength(value as string);
}

const describeLength = ({ length }: string): string => `a string of ${length} characters`;

/** Names the first item that is no string of the right length, if the list should have only those. */
function describeList(items: readonly unknown[], maxLength: number | undefined): string {
  if (maxLength === undefined) return describeType(items);
  const index = items.findIndex((item) => typeof item !== 'string' || item === '' || item.length > maxLength);
  if (index < 0) return `a list of ${JSON.stringify(items).length} characters`;
  const item = items[index];
  return `a list whose item ${index} is ${typeof item === 'string' ? describeLength(item) : describeType(item)}`;
}

function canQuote(schema: JsonSchema, value: unknown): boolean {
  if (typeof value === 'string') return allowsType(schema, 'string');
  if (!Array.isArray(value) || !allowsType(schema, 'array')) return false;
  // A list with other items may be nested too deeply to serialise.
  return value.every((item) => typeof item === 'string');
}
