import type { Reply } from '../../../contract/operation.ts';
import { CONDITION_OPTIONS, getBucket, type Options, pickOptions } from '../../../contract/shared-options.ts';
import type { SetResult } from '../../../contract/types/options.ts';
import type { WriteResult } from '../../../contract/types/rows.ts';
import { isQuorum } from '../../../model/base/acks.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import type { RawWriteOp } from '../../../model/write-op.ts';
import type { Caller } from '../../define-operation.ts';
import { awaitQuorum } from './write-quorum.ts';

export const COMMIT_OPTIONS = { ...pickOptions('idempotencyKey', 'acks', 'timeoutMs'), ...CONDITION_OPTIONS };

export const toWritten = ({ version = '', timestamp = '' }: WriteResult): SetResult => ({
  version,
  timestamp,
});

/**
 * Writes one key. This is the hot path, so it creates only one extra promise unless it needs a quorum.
 */
export function writeOne<T extends Partial<SetResult>>(
  caller: Caller<'kv'>,
  op: RawWriteOp,
  options: Options,
  format: (result: WriteResult) => T,
): Promise<Reply<T>> {
  const bucket = getBucket(options);
  return caller.write(bucket, [op], options).then((results) => {
    const result = results[0];
    if (result === undefined) throw new RumeurError('INTERNAL', 'the write returned no result');
    const value = format(result);
    if (!isQuorum(options.acks)) return { value };
    const quorum = awaitQuorum(caller.services.kv, bucket, op.key, value, options);
    return quorum.then((acked) => ({ value: acked }));
  });
}
