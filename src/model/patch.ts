/*
 * Patches work on JSON text. Parsing the object would round its long integers, and reorder numeric names.
 */
import { RumeurError } from './base/errors.ts';
import { listProperties } from './base/json-text.ts';
import { isBinaryText, measureValueBytes } from './base/stored-value.ts';
import type { PatchOp } from './write-op.ts';

/**
 * Returns the text of an object with the changes of `op`. A changed field keeps its position.
 * @throws RumeurError `VALUE_INVALID` unless `current` is an object; `TOO_LARGE`
 */
export function applyPatch(op: PatchOp, current: string): string {
  const patched = changeFields(op, current);
  checkPatchedSize(op, patched);
  return patched;
}

/** Like `applyPatch`, without a limit on the size. */
export function changeFields({ key, patch }: Pick<PatchOp, 'key' | 'patch'>, current: string): string {
  if (!current.startsWith('{')) throw createNoObjectError(key, current);
  const fields = new Map(listProperties(current));
  for (const [name, text] of patch) {
    if (text === null) fields.delete(name);
    else fields.set(name, text);
  }
  const properties = Array.from(fields, ([name, text]) => `${JSON.stringify(name)}:${text}`);
  return `{${properties.join(',')}}`;
}

/** @throws RumeurError `TOO_LARGE` */
export function checkPatchedSize({ key, maxBytes }: PatchOp, patched: string): void {
  const bytes = measureValueBytes(patched);
  if (bytes <= maxBytes) return;
  throw new RumeurError(
    'TOO_LARGE',
    `cannot patch '${key}': the result would be ${bytes} bytes as JSON text; the limit is ${maxBytes}`,
    { hint: 'split the value across several keys, or raise limits.valueBytes on every peer' },
  );
}

export const createNothingToPatchError = (key: string): RumeurError =>
  new RumeurError('NOT_FOUND', `cannot patch '${key}': the key has no value`, {
    hint: 'create the object with set',
    details: { key },
  });

const createNoObjectError = (key: string, current: string): RumeurError =>
  new RumeurError(
    'VALUE_INVALID',
    `cannot patch '${key}': its value is ${describeText(current)}, not an object`,
    {
      hint: 'replace the value with set',
    },
  );

function describeText(text: string): string {
  if (isBinaryText(text)) return 'binary data';
  if (text.startsWith('[')) return 'an array';
  if (text.startsWith('"')) return 'a string';
  if (text === 'null') return 'null';
  return text === 'true' || text === 'false' ? 'a boolean' : 'a number';
}
