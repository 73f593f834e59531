import * as z from 'zod';

/**
 * The building blocks of the config schema. Each issue's message is a phrase that completes "expected ...".
 * `config-errors.ts` adds the path and the value found.
 */

/** Adds thousands separators. It avoids `toLocaleString`, which would spend 10 ms loading locale data. */
function formatNumber(value: number): string {
  // Matches each position between digits that is followed by whole groups of three digits.
  const groupBoundary = /\B(?=(\d{3})+$)/g;
  return String(value).replace(groupBoundary, ',');
}

export function integerField(min: number, max: number, description: string) {
  const error = `an integer from ${formatNumber(min)} to ${formatNumber(max)}`;
  return z.int({ error }).min(min, { error }).max(max, { error }).describe(description);
}

export function booleanField(description: string) {
  return z.boolean({ error: 'true or false' }).describe(description);
}

export function enumField<const T extends readonly [string, ...string[]]>(values: T, description: string) {
  const quoted = values.map((value) => `"${value}"`).join(', ');
  const error = values.length === 1 ? quoted : `one of ${quoted}`;
  return z.enum(values, { error }).describe(description);
}

/** @param expected describes in words what `pattern` accepts */
export function stringField(pattern: RegExp, expected: string, description: string) {
  return z.string({ error: expected }).regex(pattern, { error: expected }).describe(description);
}

export const pathField = (description: string) => stringField(/^[^\0]+$/, 'a path', description);

/**
 * Builds a field that holds a `[min, max]` range, such as the bounds of a delay that varies each time it is
 * used.
 */
export function rangeField(min: number, max: number, unit: string, description: string) {
  const error = `a list of two integers, [min, max], in ${unit}`;
  const bound = integerField(min, max, unit);
  return z
    .tuple([bound, bound], { error })
    .refine(([low, high]) => low <= high, { error: 'the minimum first, then the maximum' })
    .describe(description);
}

/** An object with exactly these fields, all of which have defaults. */
export function section<T extends z.core.$ZodLooseShape>(shape: T, description: string) {
  return z.strictObject(shape, { error: 'an object' }).describe(description);
}
