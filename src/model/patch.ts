/*
 * Patches work on JSON text. Parsing the object would round its long integers, and reorder numeric names.
 */
import { RumeurError } from './base/errors.ts';
import { describeJsonType, formatProperty, readName, splitJson } from './base/json-text.ts';
import { measureValueBytes } from './base/stored-value.ts';
import type { Cell } from './cell.ts';
import { dotToText } from './vector/dot.ts';
import type { PatchOp } from './write-op.ts';

const BASE_OUTDATED = { reason: 'base-outdated' } as const;

/** Whether a patch has failed only because of its `base`, so that the client should validate it again. */
export const isBaseOutdated = ({ details }: RumeurError): boolean =>
  details?.['reason'] === BASE_OUTDATED.reason;

/**
 * @param visible the current values of the key
 * @throws RumeurError `NOT_FOUND`, `PRECONDITION_FAILED`
 */
export function checkPatchTarget(visible: Cell, { key, base }: PatchOp): void {
  const current = visible.at(-1);
  if (!current) throw createNothingToPatchError(key);
  if (base === undefined || base === dotToText(current)) return;
  throw new RumeurError('PRECONDITION_FAILED', `'${key}' has changed since the schema checked the patch`, {
    hint: 'nothing was written; retry when fewer clients change the key',
    details: BASE_OUTDATED,
  });
}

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
  const changes = new Map(patch);
  const properties: string[] = [];
  const applyChange = (name: string): void => {
    const text = changes.get(name);
    if (text) properties.push(formatProperty(name, text));
    // A second property of that name is dropped.
    changes.set(name, null);
  };
  for (const property of splitJson(current)) {
    const name = readName(property);
    if (changes.has(name)) applyChange(name);
    else properties.push(property);
  }
  for (const [name] of patch) applyChange(name);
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
    `cannot patch '${key}': its value is ${describeJsonType(current)}, not an object`,
    {
      hint: 'replace the value with set',
    },
  );
