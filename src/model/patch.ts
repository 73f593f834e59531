/* The checks of a patch at the peer that executes it. */
import { BASE_OUTDATED, changeFields, createNothingToPatchError } from './base/change-fields.ts';
import { RumeurError } from './base/errors.ts';
import { measureValueBytes } from './base/stored-value.ts';
import type { Cell } from './cell.ts';
import { dotToText } from './vector/dot.ts';
import type { PatchOp } from './write-op.ts';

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
 * Like `changeFields`, with a limit on the size.
 * @throws RumeurError `VALUE_INVALID` unless `current` is an object; `TOO_LARGE`
 */
export function applyPatch(op: PatchOp, current: string): string {
  const patched = changeFields(op, current);
  checkPatchedSize(op, patched);
  return patched;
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
