import { RumeurError } from '../base/errors.js';
import type { LocalOp, PutOp } from '../write-op.js';

/** @throws `UNSUPPORTED_BY_POLICY` when `op` counts, which only the policy `counter` does, or renews a time to live, which only `lww` knows */
export function asPut(op: LocalOp): PutOp {
  if ('value' in op) return op;
  if (!('increment' in op))
    throw new RumeurError(
      'UNSUPPORTED_BY_POLICY',
      `'${op.key}' cannot be renewed or invalidated: its bucket does not have the policy "lww"`,
      {
        hint: 'use a bucket with the policy "lww" or "leader"',
      },
    );
  throw new RumeurError('UNSUPPORTED_BY_POLICY', `'${op.key}' is not in a bucket that counts`, {
    hint: 'increment keys of a bucket with the policy "counter"',
  });
}

/** @throws `UNSUPPORTED_BY_POLICY` when `op` has a context, which would be ignored where writes are not held beside each other */
export function rejectContext(op: PutOp): void {
  if (op.context === undefined) return;
  throw new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `the bucket of '${op.key}' does not keep concurrent values, so a context says nothing`,
    { hint: 'write without a context, or use a bucket with the policy "siblings"' },
  );
}
