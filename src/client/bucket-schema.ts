import { RumeurError } from '../model/base/errors.js';
import { describeType, formatPropertyPath } from '../contract/json-validation.js';
import { andThen } from '../contract/maybe-promise.js';
import type { SchemaIssue, StandardSchema } from '../contract/types/standard-schema.js';
import { MAX_LISTED_ISSUES, MAX_QUOTED_KEY_LENGTH } from './client-limits.js';

/** @throws `ARGUMENT_INVALID` */
export function checkSchema(schema: unknown): void {
  const { '~standard': standard } = Object(schema) as Partial<StandardSchema>;
  if (typeof standard?.validate === 'function') return;
  throw new RumeurError('ARGUMENT_INVALID', `schema must be a Standard Schema, not ${describeType(schema)}`, {
    hint: 'use a library such as Zod',
  });
}

/**
 * Validates a value and returns the schema's output. Returns a promise only if the schema is asynchronous.
 * @throws `VALUE_INVALID`, with the given `hint`, if the value does not match
 */
export function applySchema(schema: StandardSchema, key: unknown, value: unknown, hint?: string): unknown {
  return andThen(schema['~standard'].validate(value), (result) => {
    if (!result.issues) return result.value;
    const shortKey = String(key).slice(0, MAX_QUOTED_KEY_LENGTH);
    const message = `the value of ${JSON.stringify(shortKey)} does not match the schema`;
    throw new RumeurError('VALUE_INVALID', `${message}: ${formatIssues(result.issues)}`, { hint });
  });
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
