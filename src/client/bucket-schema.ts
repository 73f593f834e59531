import { invalidArgument, RumeurError } from '../model/base/errors.ts';
import { formatPropertyPath } from '../contract/json-validation.ts';
import { describeType } from '../plumbing/describe-type.ts';
import { decodeValue } from '../contract/key-value-validation.ts';
import { isLongInteger } from '../contract/long-integer.ts';
import { andThen, type MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { SchemaIssue, StandardSchema } from '../contract/types/standard-schema.ts';
import { MAX_LISTED_ISSUES, MAX_QUOTED_KEY_LENGTH } from './client-limits.ts';

const ROUND_TRIP_HINT =
  'the schema must keep its own output after a JSON round trip: for a date, use z.coerce.date() or a string';
const LONG_INTEGER_HINT =
  'an integer that JavaScript would round is read as an object: accept it with z.unknown(), or round it with z.coerce.number()';

/** @throws `ARGUMENT_INVALID` */
export function checkSchema(schema: unknown): void {
  const { '~standard': standard } = Object(schema) as Partial<StandardSchema>;
  if (typeof standard?.validate === 'function') return;
  throw invalidArgument(
    `schema must be a Standard Schema, not ${describeType(schema)}`,
    'use a library such as Zod',
  );
}

/**
 * Validates a value and returns the schema's output. Returns a promise only if the schema is asynchronous.
 * @throws `VALUE_INVALID`, if the value does not match. It has the given `hint`, unless a long integer is the cause.
 */
export function applySchema(schema: StandardSchema, key: unknown, value: unknown, hint?: string): unknown {
  return andThen(schema['~standard'].validate(value), (result) => {
    if (!result.issues) return result.value;
    const problem = `does not match the schema: ${formatIssues(result.issues)}`;
    const rejectsLongInteger = result.issues.some((issue) => isAboutLongInteger(issue, value));
    throw createValueError(key, problem, rejectsLongInteger ? LONG_INTEGER_HINT : hint);
  });
}

const listPathKeys = ({ path = [] }: SchemaIssue): PropertyKey[] =>
  Array.from(path, (step) => (typeof step === 'object' ? step.key : step));

function isAboutLongInteger(issue: SchemaIssue, value: unknown): boolean {
  let part = value;
  for (const key of listPathKeys(issue)) part = (Object(part) as Record<PropertyKey, unknown>)[key];
  return isLongInteger(Object(part) as object);
}

function createValueError(key: unknown, problem: string, hint?: string): RumeurError {
  const shortKey = String(key).slice(0, MAX_QUOTED_KEY_LENGTH);
  return new RumeurError('VALUE_INVALID', `the value of ${JSON.stringify(shortKey)} ${problem}`, { hint });
}

/**
 * Returns the stored text of the schema's output.
 * @throws `VALUE_INVALID` if the schema rejects the value, or would reject or change that text in a read
 */
export function encodeWithSchema(
  schema: StandardSchema,
  key: string,
  value: unknown,
  toText: (output: unknown) => string,
): MaybePromise<string> {
  const checkReadable = (text: string): MaybePromise<string> =>
    checkRoundTrip(schema, key, text, (output) => toText(output) === text);
  const encoded = andThen(applySchema(schema, key, value), toText);
  return encoded instanceof Promise ? encoded.then(checkReadable) : checkReadable(encoded);
}

/**
 * Returns `text`, the stored form of a value.
 * @throws `VALUE_INVALID` if a read would reject it, or would return an output that fails `isKept`
 */
export function checkRoundTrip(
  schema: StandardSchema,
  key: string,
  text: string,
  isKept: (output: unknown) => boolean,
): MaybePromise<string> {
  const read = applySchema(schema, key, decodeValue(text), ROUND_TRIP_HINT);
  return andThen(read, (output) => {
    if (isKept(output)) return text;
    throw createValueError(key, 'would change in each read', ROUND_TRIP_HINT);
  });
}

/** The peer computes the new value of a counter or a set, so the schema would see it only after the write. */
export function refuseComputedWrite(): Promise<never> {
  const message = 'a schema cannot check the result of incr, sadd or srem';
  const hint = 'open the bucket without the schema for this call, as in db.bucket<number>(name)';
  return Promise.reject(invalidArgument(message, hint));
}

function formatIssues(issues: readonly SchemaIssue[]): string {
  const texts = issues.slice(0, MAX_LISTED_ISSUES).map((issue) => {
    const steps = listPathKeys(issue).map((key) =>
      typeof key === 'number' ? `[${key}]` : formatPropertyPath(String(key)),
    );
    return `$${steps.join('')}: ${issue.message}`;
  });
  const more = issues.length - texts.length;
  if (more > 0) texts.push(`and ${more} more`);
  return texts.join('; ');
}
