import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError, toRumeurError } from '../../../model/base/errors.js';
import type { OpResult } from '../../../replica/core/step.js';
import { formatWriteId } from '../reads/rows.js';
import type { MemberRange, Page, WriteResult } from '../../../contract/types/rows.js';
import type { WriteOp } from '../../../model/write-op.js';
import { writeInParts } from './write-in-parts.js';

/** Members that are removed in one commit; what holds up the event loop for no longer than a `setMany`. */
const MEMBERS_PER_COMMIT = 1000;

/**
 * Removes all members that a set has here, in as few commits as that takes.
 * @returns the last write
 * @throws what `remove` does; where that was not the first commit, the message says how many are gone
 */
export async function deleteSet(
  membersOf: (range: MemberRange) => Page<string>,
  remove: (members: readonly string[]) => Promise<readonly OpResult[]>,
): Promise<WriteResult> {
  let last: WriteResult = { found: false };
  let batch: string[] = [];
  let removed = 0;
  let after: string | undefined;
  do {
    const limit = MEMBERS_PER_COMMIT - batch.length;
    const page = membersOf(after === undefined ? { limit } : { limit, after });
    batch.push(...page.rows);
    ({ after } = page);
    if (batch.length < MEMBERS_PER_COMMIT && after !== undefined) {
      await nextTurn();
      continue;
    }
    if (batch.length === 0) break;
    const results = await writeInParts(batch, remove).catch((thrown: unknown) =>
      Promise.reject(toPartialDeleteError(thrown, removed)),
    );
    last = findLastWrite(results) ?? last;
    removed += batch.length;
    batch = [];
  } while (after !== undefined);
  return last;
}

function findLastWrite(results: readonly OpResult[]): WriteResult | undefined {
  const entry = results.findLast((result) => result.entry !== undefined)?.entry;
  return entry && { found: true, ...formatWriteId(entry) };
}

function toPartialDeleteError(thrown: unknown, removed: number): RumeurError {
  const error = toRumeurError(thrown);
  if (removed === 0) return error;
  const message = `${error.message}; ${removed} members of the set are removed already`;
  const hint = `${error.hint === undefined ? '' : `${error.hint}; `}delete it again for the rest`;
  return new RumeurError(error.code, message, { hint, cause: error });
}

/** @throws `UNSUPPORTED_BY_POLICY` for what sets do not take */
export function checkDeletes(bucket: string, ops: readonly WriteOp[]): void {
  for (const op of ops) {
    if (!('value' in op) || op.value !== null || op.context !== undefined || op.ifVersion !== undefined) {
      const message = `the bucket '${bucket}' has the policy "set": its keys hold members, not values`;
      throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint: 'use sadd and srem' });
    }
    if (op.idempotencyKey !== undefined) {
      const hint = 'name its members with srem, which is one commit';
      throw new RumeurError(
        'UNSUPPORTED_BY_POLICY',
        'an idempotency key cannot be used to delete a set, because the delete spans several commits',
        { hint },
      );
    }
  }
}
