/** Selects the shards of a call, and combines their replies. An unsharded bucket has one stored name. */
import { MAX_PAGE_BYTES, DEFAULT_PAGE_ROWS } from '../../contract/limits.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../contract/operation.ts';
import type { Options } from '../../contract/shared-options.ts';
import { JsonText } from '../../contract/value-codec.ts';
import { quote } from '../../plumbing/did-you-mean.ts';
import { compareUtf8 } from '../../model/base/compare-utf8.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { findHashTag, findShard } from '../../model/base/find-shard.ts';
import type { BucketCall, Caller, CallRouter, Operation } from '../caller.ts';
import type { ReplyOf, ValueOf } from '../../contract/operations/operation-map.ts';

/** The lower bound of each shard's share of a page's size limit. */
const MIN_SHARD_PAGE_BYTES = 2 ** 14;
/** Keys spread unevenly, so each shard supplies more rows than its share of a page: a factor and a constant. */
const SHARD_ROWS_FACTOR = 1.25;
const SPARE_SHARD_ROWS = 16;

/** A key, or an object that has one. */
type Keyed = string | { readonly key: string };

type ShardCall<R> = () => MaybePromise<R>;

const getKey = (item: Keyed): string => (typeof item === 'string' ? item : item.key);

/** Returns the stored name of the shard that holds a key. */
export function pickShard(storedNames: readonly BucketName[], key: string): BucketName {
  const shard = storedNames.length === 1 ? 0 : findShard(key, storedNames.length);
  return storedNames[shard] as BucketName;
}

/** Lists the shards that can hold keys with a prefix. A complete hash tag in the prefix selects one shard. */
export const pickShards = (storedNames: readonly BucketName[], prefix = ''): readonly BucketName[] =>
  findHashTag(prefix) === undefined ? storedNames : [pickShard(storedNames, prefix)];

/** Validates the first argument, and returns its keys. */
function parseKeys(operation: Operation, caller: Caller, argument: unknown, options: Options): string[] {
  const parsed = operation.args[0]?.parse(argument, caller, options) as Keyed | Keyed[] | undefined;
  if (parsed === undefined) return [];
  return Array.isArray(parsed) ? parsed.map(getKey) : [getKey(parsed)];
}

/** The default route. It sends a call to the one shard of its keys. @throws `CROSS_SHARD` */
export function routeByKey<R extends Reply>(call: BucketCall<R>): MaybePromise<R> {
  const { operation, caller, args, options, name } = call;
  const { placement } = caller.services;
  const { storedNames } = placement.resolve(name);
  const run = (bucket: BucketName) => caller.router.run(operation, caller, args, { ...options, bucket });
  const [subject] = args;
  if (storedNames.length === 1) return run(storedNames[0] as BucketName);
  if (typeof subject === 'string') return run(pickShard(storedNames, subject));
  if (operation.resource === 'range' || operation.resource === 'rangeContent') {
    return run(placement.resolveOne(name));
  }
  const [first = '', ...others] = parseKeys(operation, caller, subject, options);
  const shard = pickShard(storedNames, first);
  const stray = others.find((key) => pickShard(storedNames, key) !== shard);
  if (stray === undefined) return run(shard);
  throw new RumeurError(
    'CROSS_SHARD',
    `the keys ${quote(first)} and ${quote(stray)} are in different shards of bucket '${name}'; nothing was written`,
    {
      hint: 'give the keys of a batch the same hash tag, as in `{user7}/cart`, or write them one by one',
      details: { shards: storedNames.length },
    },
  );
}

/** Waits for the calls of all shards, even if one fails. Returns their replies and their merged session. */
export async function gather<R extends Reply>(
  caller: Caller<'sessions'>,
  options: Options,
  access: Operation['access'],
  calls: readonly ShardCall<R>[],
): Promise<{ replies: R[]; sessionField: Pick<Reply, 'session'> }> {
  const started = calls.map(async (call) => call());
  const replies: R[] = [];
  const outcomes = await Promise.allSettled(started);
  for (const [i, outcome] of outcomes.entries()) {
    if (outcome.status === 'fulfilled') {
      replies.push(outcome.value);
      continue;
    }
    // The replies of many shards can congest a link together. Reads are then repeated one at a time.
    const mayRepeat = access === 'read' && toRumeurError(outcome.reason).code === 'OVERLOADED';
    if (!mayRepeat) throw outcome.reason;
    const repeat = calls[i] as ShardCall<R>;
    replies.push(await repeat());
  }
  const { sessions } = caller.services;
  const tokens = replies.map(({ session }) => session).filter((token) => token !== undefined);
  return { replies, sessionField: sessions.merge(caller, options, tokens) };
}

/** Routes `getMany`. Each shard answers from one consistent state of its own. */
export const routeKeyList: CallRouter<ReplyOf<'getMany'>> = (call) => {
  const { operation, caller, args, options, name } = call;
  const { placement, sessions } = caller.services;
  const { storedNames } = placement.resolve(name);
  if (storedNames.length === 1) return routeByKey(call);
  const keys = parseKeys(operation, caller, args[0], options);
  const groups = new Map<BucketName, string[]>();
  for (const key of keys) {
    const shard = pickShard(storedNames, key);
    groups.getOrInsertComputed(shard, () => []).push(key);
  }
  const calls = [];
  for (const [shard, shardKeys] of groups) {
    calls.push(() => caller.router.run(operation, caller, [shardKeys], sessions.narrow(options, shard)));
  }
  return gather(caller, options, operation.access, calls).then(({ replies, sessionField }) => {
    const allRows = replies.flatMap(({ value }) => value);
    const rows = new Map(allRows.map((row) => [getKey(row), row]));
    const value = keys.map((key) => rows.get(key) as ValueOf<'getMany'>[number]);
    const bytes = value.reduce((sum, row) => sum + measureValue(row), 0);
    if (value.length > 1 && bytes > MAX_PAGE_BYTES) {
      throw new RumeurError('TOO_LARGE', `the values total more than ${MAX_PAGE_BYTES} bytes`, {
        hint: 'read fewer keys in one call',
      });
    }
    return { value, ...sessionField };
  });
};

/** The caller and the options with which each shard runs its part of a call. */
interface ShardShare {
  readonly caller: Caller;
  readonly options: Options;
}

interface FanOutOptions<R> {
  /** Divides the limits of the call among the shards. */
  readonly divide?: (shardCount: number) => ShardShare;
  /** The numbers of the shards to leave out. */
  readonly skipped?: readonly number[] | undefined;
  /** Replaces `Router.run`. */
  readonly runShard?: (options: Options, caller: Caller) => MaybePromise<R>;
}

/** Runs a call at each shard that its prefix selects, and combines the replies if there are several. */
export function fanOut<R extends Reply>(
  { operation, caller, args, options, name }: BucketCall<R>,
  combine: (replies: R[]) => R,
  { divide, runShard, skipped = [] }: FanOutOptions<R> = {},
): MaybePromise<R> {
  runShard ??= (shardOptions, shardCaller) => caller.router.run(operation, shardCaller, args, shardOptions);
  const { placement, sessions } = caller.services;
  const { storedNames } = placement.resolve(name);
  const skippedNames = skipped.map((shard) => storedNames[shard]);
  const shards = pickShards(storedNames, options.prefix).filter((shard) => !skippedNames.includes(shard));
  if (shards.length === 1) {
    return runShard({ ...options, bucket: shards[0] as BucketName }, caller);
  }
  const share = divide ? divide(shards.length) : { caller, options };
  const calls: ShardCall<R>[] = [];
  for (const shard of shards) {
    calls.push(() => runShard(sessions.narrow(share.options, shard), share.caller));
  }
  const gathered = gather(caller, options, operation.access, calls);
  return gathered.then(({ replies, sessionField }) => ({ ...combine(replies), ...sessionField }));
}

/** Routes a bulk delete, whose reply is a count. */
export const routeCount: CallRouter<ReplyOf<'invalidate'>> = (call) =>
  fanOut(call, (replies) => {
    const count = replies.reduce((sum, { value }) => sum + value.count, 0);
    return { value: { count } };
  });

/** Routes a page of an ordered scan. */
export function routeScan<Row extends Keyed>(call: BucketCall<Reply<Row[]>>): MaybePromise<Reply<Row[]>> {
  const { caller } = call;
  const { skipShards, ...options }: Options & { skipShards?: readonly number[] } = call.options;
  const { limit = DEFAULT_PAGE_ROWS, reverse = false } = options;
  const { maxPageBytes = MAX_PAGE_BYTES } = caller;
  const divide = (shardCount: number): ShardShare => {
    const bytes = Math.max(MIN_SHARD_PAGE_BYTES, Math.ceil(maxPageBytes / shardCount));
    const rows = Math.ceil((SHARD_ROWS_FACTOR * limit) / shardCount) + SPARE_SHARD_ROWS;
    return { caller: withPageBytes(caller, bytes), options: { ...options, limit: Math.min(limit, rows) } };
  };
  const combine = (pages: Reply<Row[]>[]): Reply<Row[]> => mergePages(pages, limit, maxPageBytes, reverse);
  return fanOut({ ...call, options }, combine, { divide, skipped: skipShards });
}

/** Copies a caller. Spreading omits class methods, so this binds the one that a scan needs. */
function withPageBytes(caller: Caller, maxPageBytes: number): Caller {
  const copy = { ...caller, maxPageBytes };
  if (caller.disconnectSignal) copy.disconnectSignal = caller.disconnectSignal.bind(caller);
  return copy;
}

/** The merged page ends where the first unfinished page ends, because that shard may have the next key. */
export function mergePages<Row extends Keyed>(
  pages: readonly Reply<readonly Row[]>[],
  limit: number,
  maxBytes: number,
  reverse: boolean,
): Reply<Row[]> {
  const compare = (a: string, b: string): number => (reverse ? compareUtf8(b, a) : compareUtf8(a, b));
  const pageEnds = pages.map(({ after }) => after).filter((after) => after !== undefined);
  const [earliestEnd] = pageEnds.sort(compare);
  const rows = pages
    .flatMap(({ value }) => value)
    .filter((row) => earliestEnd === undefined || compare(getKey(row), earliestEnd) <= 0)
    .sort((a, b) => compare(getKey(a), getKey(b)));
  const count = countFittingRows(rows, limit, maxBytes);
  if (count < rows.length) {
    const lastRow = rows[count - 1] as Row;
    return { value: rows.slice(0, count), more: true, after: getKey(lastRow) };
  }
  if (earliestEnd === undefined) return { value: rows };
  return { value: rows, more: true, after: earliestEnd };
}

function countFittingRows(rows: readonly Keyed[], limit: number, maxBytes: number): number {
  const maxRows = Math.min(rows.length, limit);
  let bytes = 0;
  for (let count = 0; count < maxRows; count++) {
    bytes += measureValue(rows[count]);
    // The first row always fits, so that the scan advances.
    if (bytes > maxBytes && count > 0) return count;
  }
  return maxRows;
}

function measureValue(row: unknown): number {
  const { value } = (row ?? {}) as { readonly value?: unknown };
  if (value instanceof JsonText) return value.text.length;
  if (typeof value === 'string') return value.length;
  return 0;
}
