import { RumeurError } from './base/errors.js';
import type { Cell } from './cell.js';
import { dotToText } from './vector/dot.js';
import type { PutOp } from './write-op.js';

/** @throws RumeurError `CHANGED` where the condition of the write does not hold */
export function checkUnchanged(shown: Cell, { key, ifDot }: PutOp): void {
  const present = shown.at(-1);
  const dot = present && dotToText(present);
  if (ifDot === undefined || (ifDot === '*' ? dot !== undefined : dot === (ifDot ?? undefined))) return;
  const found = dot === undefined ? 'there is no value' : `the value is that of ${dot}`;
  throw new RumeurError('CHANGED', `'${key}' is not as the condition says: ${found}`, {
    hint: 'read it again, and decide anew',
  });
}
