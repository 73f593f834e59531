import { RumeurError } from './base/errors.js';
import type { Cell } from './cell.js';
import { dotToText } from './vector/dot.js';
import type { PutOp } from './write-op.js';

/** @throws RumeurError `PRECONDITION_FAILED` where the condition of the write does not hold */
export function checkPrecondition(visible: Cell, { key, ifVersion }: PutOp): void {
  const present = visible.at(-1);
  const dot = present && dotToText(present);
  if (ifVersion === undefined || (ifVersion === '*' ? dot !== undefined : dot === (ifVersion ?? undefined)))
    return;
  const found = dot === undefined ? 'there is no value' : `the value is that of ${dot}`;
  throw new RumeurError('PRECONDITION_FAILED', `'${key}' is not as the condition says: ${found}`, {
    hint: 'read it again, and decide anew',
  });
}
