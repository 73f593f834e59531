import { RumeurError } from '../model/base/errors.js';
import { describeType, formatMemberPath } from '../contract/json-validation.js';
import { andThen } from '../contract/maybe-promise.js';
import type { SchemaIssue, StandardSchema } from '../contract/types/standard-schema.js';

/** The maximum number of issues in an error message. A long array could produce one issue per item. */
const MAX_LISTED_ISSUES = 5;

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
    const message = `the value of ${JSON.stringify(String(key).slice(0, 64))} does not match the schema`;
    throw new RumeurError(
      'VALUE_INVALID',
      `${message}: ${formatIssues(result.issues)}`,
      hint === undefined ? {} : { hint },
    );
  });
}

function formatIssues(issues: readonly SchemaIssue[]): string {
  const texts = issues.slice(0, MAX_LISTED_ISSUES).map(({ path = [], message }) => {
    const steps = path.map((step) => (typeof step === 'object' ? step.key : step));
    return `$${steps.map((step) => (typeof step === 'number' ? `[${step}]` : formatMemberPath(String(step)))).join('')}: ${message}`;
  });
  const more = issues.length - texts.length;
  return [...texts, ...(more > 0 ? [`and ${more} more`] : [])].join('; ');
}
