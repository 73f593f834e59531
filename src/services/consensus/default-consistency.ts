/** A read of a leader bucket is linearizable, unless its call, its handle or the config chooses otherwise. */
import type { OperationTraits } from '../../contract/operations/operation-table.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { type ErrorCode, RumeurError } from '../../model/base/errors.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Engine } from '../../runtime/engine.ts';

const STALE_HINT =
  "To read this peer's own copy, which may be out of date, pass `consistency: 'stale'` or `--consistency stale`";
/** The errors of a read that has not reached a leader with a majority. */
const NO_MAJORITY_CODES: readonly ErrorCode[] = ['NOT_LEADER', 'TIMEOUT'];

/**
 * @param traits those of a read that takes the option `consistency`
 * @param options `bucket` must be a stored name
 */
export function isLinearizableByDefault(traits: OperationTraits, options: Options, engine: Engine): boolean {
  if (options.consistency !== undefined) return false;
  // `explain` describes the copy of one peer.
  if (traits.subject === 'admin') return false;
  // A cache or a connector reads at the position of its feed.
  if (options.since !== undefined) return false;
  return engine.findBucket(getBucket(options))?.policy.usesConsensus === true;
}

/** Runs a read for which `isLinearizableByDefault` is true. Without a majority, its error names the alternative. */
export function runLinearizable<C extends { options: Options }, R>(
  call: C,
  next: (call: C) => MaybePromise<R>,
): MaybePromise<R> {
  call.options = { ...call.options, consistency: 'linearizable' };
  const reply = next(call);
  return reply instanceof Promise ? reply.catch(rethrowWithHint) : reply;
}

function rethrowWithHint(thrown: unknown): never {
  if (!(thrown instanceof RumeurError) || !NO_MAJORITY_CODES.includes(thrown.code)) throw thrown;
  const { code, message, hint, details } = thrown;
  const hints = hint === undefined ? STALE_HINT : `${hint}. ${STALE_HINT}`;
  throw new RumeurError(code, message, { hint: hints, ...(details && { details }), cause: thrown });
}
