import { nanoid } from 'nanoid';
import { RumeurError } from '../../model/base/errors.ts';
import type { ReadSet } from '../../model/base/key-range.ts';
import type { Reads } from '../../contract/types/rows.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { MAX_PREPARE_PAUSE_MS } from '../../model/transactions/transaction-types.ts';
import { findDeadline, getRemainingMs } from '../call-waits.ts';
import type { Services } from '../services.ts';
import type { ConsensusBucket } from './consensus-bucket.ts';

/** The first pause of a read, in milliseconds. It expires in case the reader fails, and doubles each time. */
const FIRST_PAUSE_MS = 250;

/**
 * Runs `read` at once or, if it is linearizable, after a read barrier. The barrier transfers no values.
 * @param keys the keys that `read` accesses. Default: any key
 */
export function readWithConsistency<T>(
  reads: Reads,
  options: Options,
  read: () => MaybePromise<T>,
  keys?: readonly string[],
): MaybePromise<T> {
  if (options.consistency !== 'linearizable') return read();
  return reads.readBarrier(getBucket(options), keys, findRemainingMs(options)).then(read);
}

/**
 * Like `readWithConsistency`, for a read of several keys. A linearizable one sees them at one point in the
 * serial order of transactions. See "Reads" in docs/internals/consensus.md.
 * @param read may run several times
 */
export function readManyWithConsistency<T extends object>(
  services: Pick<Services, 'consensus'>,
  options: Options,
  read: () => MaybePromise<T>,
  readSet: ReadSet,
): MaybePromise<T> {
  if (options.consistency !== 'linearizable') return read();
  const group = services.consensus.bucket(getBucket(options));
  const endsAt = performance.now() + (findRemainingMs(options) ?? group.defaultTimeoutMs);
  const many = { group, read, readSet, endsAt };
  return tryRead(many).then((result) => result ?? readDuringPause(many));
}

interface ManyRead<T> {
  readonly group: ConsensusBucket;
  readonly read: () => MaybePromise<T>;
  readonly readSet: ReadSet;
  /** Every wait of the read ends at this value of `performance.now()`. */
  readonly endsAt: number;
}

/**
 * Reads after a barrier. Returns `undefined` if a prepared transaction writes one of the keys. That transaction may have committed,
 * and the other keys may already show writes that depend on it.
 */
async function tryRead<T>({ group, read, readSet, endsAt }: ManyRead<T>): Promise<T | undefined> {
  const getLeftMs = (): number => Math.max(1, Math.ceil(endsAt - performance.now()));
  await group.readBarrier(readSet, getLeftMs());
  return group.whenReadable(async () => {
    if (group.state.findPreparedKeys(readSet).length > 0) return undefined;
    const before = group.state.lastRecordIndex;
    const result = await read();
    // The read may have waited, and a transaction may have prepared meanwhile.
    return group.state.lastRecordIndex === before ? result : undefined;
  }, getLeftMs());
}

/** Pauses new prepares, so that a stream of transactions cannot starve the read. @throws `TIMEOUT` */
async function readDuringPause<T>(many: ManyRead<T>): Promise<T> {
  const { group, endsAt } = many;
  const id = nanoid();
  const pauseFor = (durationMs: number): void => {
    // The read needs no reply to a pause: if the pause is lost, `tryRead` still detects every conflict.
    group.propose({ do: 'pause', id, durationMs }).catch(() => undefined);
  };
  try {
    for (let durationMs = FIRST_PAUSE_MS; durationMs <= MAX_PREPARE_PAUSE_MS; durationMs *= 2) {
      if (performance.now() >= endsAt) break;
      pauseFor(durationMs);
      const result = await tryRead(many);
      if (result !== undefined) return result;
    }
  } finally {
    pauseFor(0);
  }
  throw new RumeurError('TIMEOUT', 'transactions kept locking the keys of a linearizable read', {
    hint: 'try again; `status` lists the pending transactions',
  });
}

/** A call that has not waited yet has the default time of its bucket, which outlasts an election. */
const findRemainingMs = (options: Options): number | undefined =>
  findDeadline(options) && getRemainingMs(options, Infinity);
