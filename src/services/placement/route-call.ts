/** Selects the shards of a call, and combines their replies. An unsharded bucket has one stored name. */
import { MAX_PAGE_BYTES, DEFAULT_PAGE_ROWS } from '../../contract/limits.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { Reply } from '../../contract/operation.js';
import type { Options } from '../../contract/shared-options.js';
import { JsonText } from '../../contract/value-codec.js';
import { quote } from '../../contract/did-you-mean.js';
import { compareUtf8 } from '../../model/base/bytes.js';
import { getOrCreate } from '../../model/base/collections.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import type { BucketName } from '../../model/base/ids.js';
import { findHashTag, findShard } from '../../model/base/find-shard.js';
import type { Caller, CallRouter, Operation, Router } from '../define-operation.js';
import type { ReplyOf, ValueOf } from '../../contract/operations/operation-map.js';

/** The lower bound of each shard's share of a page's size limit. */
const MIN_SHARD_PAGE_BYTES = 2 ** 14;

/** A key, or an object that has one. */
type Keyed = string | { readonly key: string };

type ShardCall<R> = () => MaybePromise<R>;

const getKey = (item: Keyed): string => (typeof item === 'string' ? item : item.key);

/** Returns the stored name of the shard that holds a key. */
export const pickShard = (stored: readonly BucketName[], key: string): BucketName =>
  stored[stored.length === 1 ? 0 : findShard(key, stored.length)] as BucketName;

/** Lists the shards that can hold keys with a prefix. A complete hash tag in the prefix selects one shard. */
export const pickShards = (stored: readonly BucketName[], prefix = ''): readonly BucketName[] =>
  findHashTag(prefix) === undefined ? stored : [pickShard(stored, prefix)];

/** Validates the first argument, and returns its keys. */
function parseKeys(operation: Operation, caller: Caller, given: unknown, options: Options): string[] {
  const parsed = operation.args[0]?.parse(given, caller, options) as Keyed | Keyed[] | undefined;
  return [parsed ?? []].flat().map(getKey);
}

/** The default route. It sends a call to the one shard of its keys. @throws `CROSS_SHARD` */
export const routeByKey: Router['route'] = (operation, caller, args, options, name) => {
  const { placement } = caller.services;
  const { stored } = placement.resolve(name);
  const run = (bucket: BucketName) => caller.router.run(operation, caller, args, { ...options, bucket });
  const [subject] = args;
  if (stored.length === 1 || typeof subject === 'string') return run(pickShard(stored, subject as string));
  if (operation.resource === 'range' || operation.resource === 'rangeContent') {
    return run(placement.resolveOne(name));
  }
  const [first = '', ...others] = parseKeys(operation, caller, subject, options);
  const shard = pickShard(stored, first);
  const stray = others.find((key) => pickShard(stored, key) !== shard);
  if (stray === undefined) return run(shard);
  throw new RumeurError(
    'CROSS_SHARD',
    `the keys ${quote(first)} and ${quote(stray)} are in different shards of bucket '${name}'; nothing was written`,
    {
      hint: 'give the keys of a batch the same hash tag, as in `{user7}/cart`, or write them one by one',
      details: { shards: stored.length },
    },
  );
};

/** Waits for the calls of all shards, even if one fails. Returns their replies and their merged session. */
export async function gather<R extends Reply>(
  caller: Caller<'sessions'>,
  options: Options,
  isRead: boolean,
  calls: readonly ShardCall<R>[],
): Promise<[replies: R[], rest: Pick<Reply, 'session'>]> {
  const started = calls.map(async (call) => call());
  const replies: R[] = [];
  for (const [i, outcome] of (await Promise.allSettled(started)).entries()) {
    if (outcome.status === 'fulfilled') {
      replies.push(outcome.value);
    }
    // The replies of many shards can congest a link together. Reads are then repeated one at a time.
    else if (isRead && toRumeurError(outcome.reason).code === 'OVERLOADED') {
      replies.push(await (calls[i] as ShardCall<R>)());
    } else {
      throw outcome.reason;
    }
  }
  const tokens = replies.flatMap(({ session }) => session ?? []);
  return [replies, caller.services.sessions.merge(caller, options, tokens)];
}

/** Routes `getMany`. Each shard answers from one consistent state of its own. */
export const routeKeyList: CallRouter<ReplyOf<'getMany'>> = (operation, caller, args, options, name) => {
  const { stored } = caller.services.placement.resolve(name);
  if (stored.length === 1) return routeByKey(operation, caller, args, options, name);
  const keys = parseKeys(operation, caller, args[0], options);
  const groups = new Map<BucketName, string[]>();
  for (const key of keys) getOrCreate(groups, pickShard(stored, key), () => []).push(key);
  const calls = [...groups].map(
    ([bucket, group]) =>
      () =>
        caller.router.run(operation, caller, [group], caller.services.sessions.narrow(options, bucket)),
  );
  return gather(caller, options, true, calls).then(([replies, rest]) => {
    const rows = new Map(replies.flatMap(({ value }) => value).map((row) => [getKey(row), row]));
    const value = keys.map((key) => rows.get(key) as ValueOf<'getMany'>[number]);
    if (value.length > 1 && value.reduce((sum, row) => sum + measureValue(row), 0) > MAX_PAGE_BYTES) {
      throw new RumeurError('BATCH_TOO_LARGE', `the values total more than ${MAX_PAGE_BYTES} bytes`, {
        hint: 'read fewer keys in one call',
      });
    }
    return { value, ...rest };
  });
};

/** Runs a call at each shard that its prefix selects, and combines the replies if there are several. */
function fanOut<R extends Reply>(
  [operation, caller, args, options, name]: Parameters<CallRouter<R>>,
  combine: (replies: R[]) => R,
  narrow: (shards: number) => [Caller, Options] = () => [caller, options],
): MaybePromise<R> {
  const shards = pickShards(caller.services.placement.resolve(name).stored, options.prefix);
  if (shards.length === 1) {
    return caller.router.run(operation, caller, args, { ...options, bucket: shards[0] as BucketName });
  }
  const [partCaller, partOptions] = narrow(shards.length);
  const run = (bucket: BucketName) =>
    caller.router.run(operation, partCaller, args, caller.services.sessions.narrow(partOptions, bucket));
  return gather(
    caller,
    options,
    operation.access === 'read',
    shards.map((bucket) => () => run(bucket)),
  ).then(([replies, rest]) => ({ ...combine(replies), ...rest }));
}

/** Routes a bulk delete, whose reply is a count. */
export const routeCount: CallRouter<ReplyOf<'clear' | 'invalidate'>> = (...call) =>
  fanOut(call, (replies) => ({
    value: { count: replies.reduce((sum, { value }) => sum + value.count, 0) },
  }));

/** Routes a page of an ordered scan. Each shard supplies somewhat more than its share of the page. */
export const routeScan = <Row extends Keyed>(
  ...call: Parameters<CallRouter<Reply<Row[]>>>
): MaybePromise<Reply<Row[]>> => {
  const [, caller, , options] = call;
  const { limit = DEFAULT_PAGE_ROWS, reverse = false } = options;
  const { maxPageBytes = MAX_PAGE_BYTES } = caller;
  return fanOut(
    call,
    (pages) => mergePages(pages, limit, maxPageBytes, reverse),
    (shards) => [
      withPageBytes(caller, Math.max(MIN_SHARD_PAGE_BYTES, Math.ceil(maxPageBytes / shards))),
      { ...options, limit: Math.min(limit, Math.ceil((1.25 * limit) / shards) + 16) },
    ],
  );
};

/** Copies a caller. Spreading omits class methods, so this binds the one that a scan needs. */
const withPageBytes = (caller: Caller, maxPageBytes: number): Caller => ({
  ...caller,
  maxPageBytes,
  ...(caller.disconnectSignal && { disconnectSignal: caller.disconnectSignal.bind(caller) }),
});

/** The merged page ends where the first unfinished page ends, because that shard may have the next key. */
export function mergePages<Row extends Keyed>(
  pages: readonly Reply<readonly Row[]>[],
  limit: number,
  maxBytes: number,
  reverse: boolean,
): Reply<Row[]> {
  const compare = (a: string, b: string): number => (reverse ? compareUtf8(b, a) : compareUtf8(a, b));
  const [end] = pages.flatMap(({ after }) => after ?? []).sort(compare);
  const rows = pages
    .flatMap(({ value }) => value)
    .filter((row) => end === undefined || compare(getKey(row), end) <= 0)
    .sort((a, b) => compare(getKey(a), getKey(b)));
  let bytes = 0;
  const cut = rows.findIndex((row, i) => ((bytes += measureValue(row)) > maxBytes && i > 0) || i === limit);
  const value = cut < 0 ? rows : rows.slice(0, cut);
  const after = cut < 0 ? end : getKey(value[cut - 1] as Keyed);
  return after === undefined ? { value } : { value, more: true, after };
}

function measureValue(row: unknown): number {
  const { value } = (row ?? {}) as { readonly value?: unknown };
  if (value instanceof JsonText) return value.text.length;
  if (typeof value === 'string') return value.length;
  return 0;
}
