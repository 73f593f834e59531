/** The method `patch`, and the encoding of its fields. */
import type { KeyValueStore } from '../contract/database.ts';
import { getTypeTag, type ValueLimits } from '../contract/json-validation.ts';
import { decodeValue, encodeValue } from '../contract/key-value-validation.ts';
import { listCallKeys } from '../contract/operations/call-keys.ts';
import {
  createFieldsError,
  formatFieldChanges,
  listFieldChanges,
  quoteField,
} from '../contract/patch-fields.ts';
import type { PatchOptions, SetResult } from '../contract/types/options.ts';
import type { StandardSchema } from '../contract/types/standard-schema.ts';
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import { isRecord } from '../model/base/is-json.ts';
import { listProperties } from '../model/base/json-text.ts';
import { changeFields, createNothingToPatchError, isBaseOutdated } from '../model/base/change-fields.ts';
import type { FieldChange } from '../model/write-op.ts';
import { addJitter, retry } from '../plumbing/async/retry.ts';
import { describeType } from '../plumbing/describe-type.ts';
import { applySchema, checkRoundTrip } from './bucket-schema.ts';
import { type CallGuard, COMPOSED_STEP } from './call-guard.ts';

/** How long a patch with a schema starts again while other clients change its key, unless it has a `timeoutMs`. */
const MAX_RACE_MS = 10_000;
const RACE_DELAY_MS = 10;

/** Returns the stored text of the fields of a patch. @throws `VALUE_INVALID`, `ARGUMENT_INVALID`, `TOO_LARGE` */
export function encodeFields(fields: unknown, limits: ValueLimits): string {
  checkFields(fields);
  return encodeValue(fields, limits);
}

function checkFields(fields: unknown): asserts fields is Record<string, unknown> {
  if (getTypeTag(fields) !== '[object Object]') throw createFieldsError(describeType(fields));
  // JSON would omit such a field, but the caller may mean to remove it.
  const [name] = Object.entries(fields as object).find(([, value]) => value === undefined) ?? [];
  if (name === undefined) return;
  throw invalidArgument(
    `the field ${quoteField(name)} of the patch is undefined`,
    'to keep the field, leave it out. To remove it, list its name in the option "remove"',
  );
}

/** Checks the option `remove` where the client uses it before a peer has seen it. @throws `ARGUMENT_INVALID` */
export function parseRemove(remove: unknown = []): string[] {
  if (Array.isArray(remove) && remove.every((name) => typeof name === 'string')) return [...remove];
  throw invalidArgument('option "remove" must be a list of strings');
}

export function createPatch(guard: CallGuard, schema: StandardSchema | undefined): KeyValueStore['patch'] {
  if (!schema) {
    return (key, fields, options) =>
      guard.call('patch', () => [key, encodeFields(fields, guard.invoker.limits)], options);
  }
  return (key, fields, options = {}) =>
    guard.run(options, () => {
      checkFields(fields);
      const sentOptions = guard.prepareOptions(options);
      if (!isRecord(sentOptions)) throw invalidArgument('the options must be an object');
      const patch = {
        key,
        fields: { ...fields },
        options: { ...options, remove: parseRemove(options.remove) },
      };
      const keys = listCallKeys('patch', key, sentOptions);
      return guard.runInTurn(keys, 'exclusive', () => repeatValidatedPatch(guard, schema, patch), true);
    });
}

interface PatchCall {
  readonly key: string;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly options: PatchOptions & { readonly remove: readonly string[] };
}

function repeatValidatedPatch(
  guard: CallGuard,
  schema: StandardSchema,
  patch: PatchCall,
): Promise<SetResult> {
  const { timeoutMs } = patch.options;
  return retry(() => sendValidatedPatch(guard, schema, patch), {
    shouldRetry: (error: RumeurError) => isBaseOutdated(error),
    delayMs: addJitter(RACE_DELAY_MS),
    deadline: performance.now() + (typeof timeoutMs === 'number' ? timeoutMs : MAX_RACE_MS),
  });
}

/** Only this client has the schema, so it reads the object, and the peer checks that the object has not changed. */
async function sendValidatedPatch(
  guard: CallGuard,
  schema: StandardSchema,
  patch: PatchCall,
): Promise<SetResult> {
  const { key, options } = patch;
  const readOptions = { signal: options.signal, [COMPOSED_STEP]: true };
  const consistency = options.consistency && { consistency: options.consistency };
  const row = await guard.call('entry', [key], { ...readOptions, ...consistency });
  if (!row) throw createNothingToPatchError(key);
  const changes = await validatePatch(schema, patch, row.value, guard.invoker.limits);
  const { fields, remove } = formatFieldChanges(changes);
  const writeOptions = { ...options, ...readOptions, remove };
  return guard.call('patch', [key, fields], writeOptions, undefined, { base: row.version });
}

/**
 * Returns the schema's output for the fields that the patch names. The other fields stay as they are stored, even
 * those that the schema does not know.
 * @throws `VALUE_INVALID` if the schema rejects the whole result, or would change those fields in a read
 */
async function validatePatch(
  schema: StandardSchema,
  { key, fields, options: { remove } }: PatchCall,
  current: string,
  limits: ValueLimits,
): Promise<FieldChange[]> {
  // A value of the input need not be JSON, so placeholders stand for the values.
  const placeholders = formatFieldChanges(Object.keys(fields).map((name) => [name, 'null']));
  const named = listFieldChanges(placeholders.fields, remove);
  const others = decodeValue(changeFields({ key, patch: named }, current)) as object;
  const selectNamed = (output: unknown): FieldChange[] => {
    const texts = new Map(listProperties(encodeObject(output, limits)));
    return named.map(([name]) => [name, texts.get(name) ?? null]);
  };
  const changes = selectNamed(await applySchema(schema, key, { ...others, ...fields }));
  const result = changeFields({ key, patch: changes }, current);
  const isKept = (output: unknown): boolean =>
    selectNamed(output).every(([, text], i) => text === changes[i]?.[1]);
  await checkRoundTrip(schema, key, result, isKept);
  return changes;
}

function encodeObject(output: unknown, limits: ValueLimits): string {
  const text = encodeValue(output, limits);
  if (text.startsWith('{')) return text;
  throw invalidArgument('patch needs a schema whose output is an object', 'replace the whole value with set');
}
