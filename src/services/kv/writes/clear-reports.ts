/** Counts the keys that one `clear` deletes, across shards and failed attempts, and reports the call once. */
import type { MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import type { ReplyOf } from '../../../contract/operations/operation-map.ts';
import { getBucket, type Options } from '../../../contract/shared-options.ts';
import { RumeurError, toRumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { getRemainingMs } from '../../call-waits.ts';
import type { CallRouter, FullCaller, Operation } from '../../caller.ts';
import { createUnsafeReplayError, type RoutingOptions } from '../../placement/replay-condition.ts';
import { fanOut } from '../../placement/route-call.ts';

type ClearReply = ReplyOf<'clear'>;

/** A report repeats at most this many characters of each text that the client chooses. */
const MAX_REPORTED_LENGTH = 128;
const SELECTORS = ['prefix', 'from', 'to', 'after'] as const;

/** Adds the number of keys that a failed call has deleted to its error. */
export function addDeletedKeys(thrown: unknown, deletedKeys: number): RumeurError {
  const error = toRumeurError(thrown);
  if (deletedKeys === 0) return error;
  const details = { ...error.details, deletedKeys };
  return new RumeurError(error.code, error.message, { hint: error.hint, cause: error, details });
}

const getDeletedKeys = (thrown: unknown): number =>
  Number(toRumeurError(thrown).details?.['deletedKeys'] ?? 0);

/** Sums all attempts, because a copy can stop serving halfway. The router then continues at another copy. */
export const routeClear: CallRouter<ClearReply> = async (call) => {
  const { operation, caller, args } = call;
  let count = 0;
  const countAttempt = async (attempt: MaybePromise<ClearReply>): Promise<ClearReply> => {
    try {
      const reply = await attempt;
      count += reply.value.count;
      return reply;
    } catch (thrown) {
      count += getDeletedKeys(thrown);
      throw thrown;
    }
  };
  const runShard = (options: RoutingOptions): MaybePromise<ClearReply> =>
    caller.router.submit(caller, options.bucket as BucketName, {
      isWrite: true,
      timeoutMs: getRemainingMs(options),
      runLocal: () => countAttempt(operation.execute(caller, args, options)),
      runRemote: (channel) => {
        if (options.staysLocal) return Promise.reject(createUnsafeReplayError());
        return countAttempt(channel.call<ClearReply>(caller, operation.name, args, options));
      },
    });
  try {
    const reply = await fanOut(call, () => ({ value: { count } }), { runShard });
    return { ...reply, value: { count } };
  } catch (thrown) {
    throw addDeletedKeys(thrown, call.options.dryRun ? 0 : count);
  }
};

/** Reports each call at the peer that the client has called. Only that peer knows the caller and the total. */
export function withClearReport(clear: Operation): Operation {
  const run: Operation['run'] = async (caller, args, options) => {
    if (options.dryRun) return clear.run(caller, args, options);
    try {
      const reply = (await clear.run(caller, args, options)) as ClearReply;
      report(caller as FullCaller, options, reply.value.count, 'ok');
      return reply;
    } catch (thrown) {
      report(caller as FullCaller, options, getDeletedKeys(thrown), toRumeurError(thrown).code);
      throw thrown;
    }
  };
  return { ...clear, run };
}

function report({ services, usage }: FullCaller, options: Options, count: number, outcome: string): void {
  const { diagnostics } = services;
  const { token, address, transport } = (usage ?? diagnostics.clients.embedded).source;
  const bucket = getBucket(options).slice(0, MAX_REPORTED_LENGTH);
  diagnostics.recordClear({
    token,
    address,
    transport,
    bucket,
    range: describeRange(options),
    count,
    outcome,
  });
}

function describeRange(options: Options): string {
  const parts: string[] = [];
  for (const name of SELECTORS) {
    const text = options[name]?.slice(0, MAX_REPORTED_LENGTH);
    if (text) parts.push(`${name} ${JSON.stringify(text)}`);
  }
  return parts.join(' ') || 'all';
}
