import type { JsonSchema as Schema } from '../../src/contract/parameter-builders.ts';
import fc, { anyCharacter } from './properties.ts';

/** Valid strings that often expose bugs. */
const TRICKY_STRINGS = [
  '__proto__',
  'toJSON',
  '\0',
  '\u2028',
  '\ufeff',
  '\ud800',
  '..',
  'a/../b',
  '%2F',
  '*',
  '{}',
  '👩‍👩‍👧‍👦',
];
const anything = fc.jsonValue({ maxDepth: 3 });
/** A peer closes the connection after a message of 5 MiB, and every later call of a test would time out. */
const MAX_LIST_BYTES = 4 * 2 ** 20;
/** Sample values of each JSON type. */
const SAMPLES = [null, true, -1, 1.5, 'text', '', [], [[null]], {}, { key: 'a', then: 1 }];

const getTypes = ({ type }: Schema): readonly string[] | undefined =>
  typeof type === 'string' ? [type] : type;

/**
 * Merges the `anyOf` or `oneOf` alternatives of a schema into a single schema that allows all of their types.
 */
function flatten(schema: Schema): Schema {
  const alternatives = schema.anyOf ?? schema.oneOf;
  if (!alternatives) return schema;
  const type = alternatives.flatMap((alternative) => getTypes(alternative) ?? []);
  return { ...alternatives.reduce((merged, alternative) => ({ ...merged, ...alternative })), type };
}

/** Generates values that satisfy a schema. */
export function validValues(original: Schema): fc.Arbitrary<unknown> {
  const schema = flatten(original);
  const types = getTypes(schema);
  if (types === undefined) return fc.oneof(anything, fc.constantFrom(...TRICKY_STRINGS));
  return fc.oneof(...types.map((type) => valuesOfType(type, schema)));
}

function valuesOfType(type: string, schema: Schema): fc.Arbitrary<unknown> {
  const { minimum: min = -1e9, maximum: max = 1e9, minLength = 0, maxLength = 2000 } = schema;
  const { properties = {}, required = [], items = {}, minItems = 0, maxItems = 5 } = schema;
  if (type === 'null') return fc.constant(null);
  if (type === 'boolean') return fc.boolean();
  if (type === 'integer') return fc.oneof(fc.constantFrom(min, max), fc.integer({ min, max }));
  if (type === 'array') {
    return fc.array(validValues(items), { minLength: minItems, maxLength: Math.min(maxItems, 5) });
  }
  if (type === 'object') return validRecords(properties, required);
  if (schema.enum) return fc.constantFrom(...schema.enum);
  const text = fc.string({ unit: anyCharacter, minLength, maxLength: 30 });
  return fc.oneof(text, fc.constantFrom(...TRICKY_STRINGS, 'k'.repeat(maxLength)));
}

/** @param required the properties that are always present */
export function validRecords(
  properties: Readonly<Record<string, Schema>>,
  required: readonly string[] = [],
): fc.Arbitrary<Record<string, unknown>> {
  const generators = Object.entries(properties).map(([name, schema]) => [name, validValues(schema)] as const);
  return fc.record(Object.fromEntries(generators), { requiredKeys: [...required] });
}

/** Generates values that violate a schema: wrong type, out of range, or one invalid nested value. */
export function invalidValues(original: Schema): fc.Arbitrary<unknown>[] {
  const schema = flatten(original);
  const types = getTypes(schema);
  if (types === undefined) return [];
  const { minimum, maximum, minLength = 0, maxLength, minItems = 0, maxItems, items, properties } = schema;
  const wrongTypes = SAMPLES.filter((value) => !types.some((type) => hasType(type, value)));
  const violations: fc.Arbitrary<unknown>[] = [fc.constantFrom(...wrongTypes)];
  if (minimum !== undefined) violations.push(fc.constantFrom(minimum - 1, minimum - 1000, -1e300));
  if (maximum !== undefined) violations.push(fc.constantFrom(maximum + 1, 1e300));
  if (types.includes('string')) {
    if (minLength > 0) violations.push(fc.constant(''));
    if (maxLength !== undefined) {
      violations.push(fc.constantFrom('k'.repeat(maxLength + 1), '𝄞'.repeat(maxLength)));
    }
  }
  if (types.includes('array')) {
    if (minItems > 0) violations.push(fc.constant([]));
    if (maxItems !== undefined) {
      violations.push(validValues(items ?? {}).map((item) => repeatItem(item, maxItems + 1)));
    }
    for (const item of invalidValues(items ?? {})) violations.push(fc.tuple(validValues(items ?? {}), item));
  }
  if (properties) violations.push(...invalidRecords(properties, schema.required));
  return violations;
}

/** Repeats an item, or `null` if the list would be too large to send. */
function repeatItem(item: unknown, count: number): unknown[] {
  const bytes = count * Buffer.byteLength(JSON.stringify(item));
  return new Array<unknown>(count).fill(bytes <= MAX_LIST_BYTES ? item : null);
}

/** Generates records with one invalid, missing or unknown property. */
export function invalidRecords(
  properties: Readonly<Record<string, Schema>>,
  required: readonly string[] = [],
): fc.Arbitrary<Record<string, unknown>>[] {
  const whole = validRecords(properties, required);
  const changed = (name: string, values: fc.Arbitrary<unknown>): fc.Arbitrary<Record<string, unknown>> =>
    fc.tuple(whole, values).map(([record, value]) => ({ ...record, [name]: value }));
  return [
    ...Object.entries(properties).flatMap(([name, schema]) =>
      invalidValues(schema).map((values) => changed(name, values)),
    ),
    ...required.map((name) => changed(name, fc.constant(undefined))),
    fc.constantFrom('unheard of', '__proto__', 'toString').chain((name) => changed(name, anything)),
  ];
}

function hasType(type: string, value: unknown): boolean {
  if (type === 'null') return value === null;
  if (type === 'array') return Array.isArray(value);
  if (type === 'integer') return Number.isInteger(value);
  if (value === null || Array.isArray(value)) return false;
  return typeof value === type;
}
