import type { Cell } from '../cell.js';
import { compareEntries } from '../entry.js';
import { buildMeta } from '../meta.js';
import { hasValue } from '../mortal.js';
import type { TouchOp } from '../op.js';
import type { Content, Policy } from '../policy.js';
import { asPut, refuseContext } from './refusals.js';

/** Last writer wins: the greatest write stands. */
export const lww: Policy = {
  name: 'lww',
  superseder: 'newer',

  admit: ([current], next) => (current && compareEntries(next, current) <= 0 ? undefined : [next]),

  prepare(cell, op, { droppedUpTo }) {
    if ('touch' in op) return touch(cell, op);
    const put = asPut(op);
    refuseContext(put);
    if (put.value === null && !cell.some(hasValue)) return undefined;
    // A tombstone that was dropped here may still stand elsewhere, and would win over a lesser write.
    const above = cell[0]?.stamp ?? droppedUpTo;
    const meta = buildMeta(put.endsAt, put.tags);
    return meta ? { value: put.value, above, meta } : { value: put.value, above };
  },

  renew: ({ value, stamp, meta }) => ({ value, above: stamp, ...(meta && { meta }) }),
};

/** The same value with the same tags, written again: what has replaced it elsewhere meanwhile competes with that as with any write. */
function touch([current]: Cell, { endsAt }: TouchOp): Content | undefined {
  if (!current || !hasValue(current)) return undefined;
  return { value: current.value, above: current.stamp, meta: buildMeta(endsAt, current.meta?.tags) };
}
