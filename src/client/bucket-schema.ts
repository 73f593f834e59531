import { RumeurError } from '../model/base/errors.js';
import { describe, memberPath } from '../contract/json.js';
import { type Soon, soon } from '../contract/maybe-promise.js';
import { quote } from '../contract/suggest.js';

/**
 * A schema of any library that follows Standard Schema (https://standardschema.dev), as Zod, Valibot and ArkType do. `Input` is what it takes,
 * `Output` what it makes of that.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    /** Checks a value, and may change it. */
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The type of what a schema takes. */
export type InputOf<S extends StandardSchema> = NonNullable<S['~standard']['types']>['input'];

/** The type of what it makes of that. */
export type OutputOf<S extends StandardSchema> = NonNullable<S['~standard']['types']>['output'];

/** What a schema says of a value: what it made of it, or what is wrong. */
export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** One thing that is wrong with a value, and where. */
export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** Issues that are told; there may be one for each item of a long list. */
const MOST_TOLD = 5;

/** @throws `ARGUMENT_INVALID` */
export function checkSchema(schema: unknown): void {
  const { '~standard': standard } = Object(schema) as Partial<StandardSchema>;
  if (typeof standard?.validate === 'function') return;
  throw new RumeurError('ARGUMENT_INVALID', `schema is ${describe(schema)}, not a Standard Schema`, {
    hint: 'libraries that make such schemas are listed at https://standardschema.dev',
  });
}

/**
 * What a schema makes of the values of some keys: at once, where it has not to wait for anything.
 * @throws `VALUE_INVALID` for the first key whose value does not fit, with `hint`
 */
export function fitted<T>(
  schema: StandardSchema<unknown, T>,
  rows: readonly (readonly [key: string, value: unknown])[],
  hint?: string,
): Soon<T[]> {
  const results = rows.map(([, value]) => schema['~standard'].validate(value));
  const isWaiting = results.some((result) => result instanceof Promise);
  return soon(
    isWaiting ? Promise.all(results as Promise<SchemaResult<T>>[]) : (results as SchemaResult<T>[]),
    (all) =>
      all.map((result, i) => {
        if (!result.issues) return result.value;
        const message = `the value of ${quote(String(rows[i]?.[0]))} does not fit the schema: ${told(result.issues)}`;
        throw new RumeurError('VALUE_INVALID', message, hint === undefined ? {} : { hint });
      }),
  );
}

function told(issues: readonly SchemaIssue[]): string {
  const texts = issues.slice(0, MOST_TOLD).map(({ path = [], message }) => {
    const steps = path.map((step) => (typeof step === 'object' ? step.key : step));
    return `$${steps.map((step) => (typeof step === 'number' ? `[${step}]` : memberPath(String(step)))).join('')}: ${message}`;
  });
  const more = issues.length - texts.length;
  return [...texts, ...(more > 0 ? [`and ${more} more`] : [])].join('; ');
}
