import { invalidArgument, RumeurError } from '../model/base/errors.js';
import { describeType, formatPropertyPath } from '../contract/json-validation.js';
import { decodeValue } from '../contract/key-value-validation.js';
import { andThen, type MaybePromise } from '../contract/maybe-promise.js';
import type { SchemaIssue, StandardSchema } from '../contract/types/standard-schema.js';
import { MAX_LISTED_ISSUES, MAX_QUOTED_KEY_LENGTH } from './client-limits.js';

const ROUND_TRIP_HINT =
  'the schema must keep its own output after a JSON round trip: for a date, use z.coerce.date() or a string';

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
 * @throws `VALUE_INVALID`, with the given `hint`, if the value does not match
 */
export function applySchema(schema: StandardSchema, key: unknown, value: unknown, hint?: string): unknown {
  return andThen(schema['~standard'].validate(value), (result) => {
    if (!result.issues) return result.value;
    throw createValueError(key, `does not match the schema: ${formatIssues(result.issues)}`, hint);
  });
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
  const checkReadable = (text: string): MaybePromise<string> => {
    const read = applySchema(schema, key, decodeValue(text), ROUND_TRIP_HINT);
    return andThen(read, (output) => {
      if (toText(output) === text) return text;
      throw createValueError(key, 'would change in each read', ROUND_TRIP_HINT);
    });
  };
  const encoded = andThen(applySchema(schema, key, value), toText);
  return encoded instanceof Promise ? encoded.then(checkReadable) : checkReadable(encoded);
}

/** The peer computes the new value of a counter or a set, so the schema would see it only after the write. */
export function refuseComputedWrite(): Promise<never> {
  const message = 'a schema cannot check the result of incr, sadd or srem';
  const hint = 'open the bucket without the schema for this call, as in db.bucket<number>(name)';
  return Promise.reject(invalidArgument(message, hint));
}

function formatIssues(issues: readonly SchemaIssue[]): string {
  const texts = issues.slice(0, MAX_LISTED_ISSUES).map(({ path = [], message }) => {
    const steps = path.map((step) => {
      const key = typeof step === 'object' ? step.key : step;
      return typeof key === 'number' ? `[${key}]` : formatPropertyPath(String(key));
    });
    return `$${steps.join('')}: ${message}`;
  });
  const more = issues.length - texts.length;
  if (more > 0) texts.push(`and ${more} more`);
  return texts.join('; ');
}
