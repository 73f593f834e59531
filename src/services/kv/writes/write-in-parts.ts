import { toRumeurError } from '../../../model/base/errors.ts';

/**
 * Writes ops that do not need to be atomic. If a batch is rejected as too large, it is split in half and
 * retried. The size of a delete cannot be computed in advance, because it depends on the causal context of
 * the deleted versions.
 *
 * @returns one result for each op, in order
 * @throws the errors of `write`, in which case earlier parts are already written
 */
export async function writeInParts<Op, Result>(
  ops: readonly Op[],
  write: (ops: readonly Op[]) => Promise<readonly Result[]>,
): Promise<readonly Result[]> {
  try {
    return await write(ops);
  } catch (error) {
    const isTooLarge = toRumeurError(error).code === 'TOO_LARGE';
    if (!isTooLarge || ops.length < 2) throw error;
    const half = Math.ceil(ops.length / 2);
    const first = await writeInParts(ops.slice(0, half), write);
    const second = await writeInParts(ops.slice(half), write);
    return [...first, ...second];
  }
}
