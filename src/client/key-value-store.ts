/**
 * The data methods shared by the database, by typed buckets and by snapshots. Each method encodes its values,
 * calls one operation and decodes the reply. The operation validates keys and options, so embedded and remote
 * databases reject the same input.
 */
import type { AsyncStream, KeyReader, KeyValueStore } from '../contract/database.ts';
import { type MaybePromise, andThen } from '../plumbing/async/maybe-promise.ts';
import type { Reply } from '../contract/operation.ts';
import type {
  BucketOption,
  EntryOptions,
  FeedItem,
  FeedOptions,
  KeyChange,
  KeyValue,
  PeerChange,
  ReadOptions,
  ScanOptions,
} from '../contract/types/options.ts';
import {
  decodeValue,
  encodeStoredValue,
  encodeValue,
  checkItem,
  parseList,
} from '../contract/key-value-validation.ts';
import type { Mutable } from '../contract/shared-arguments.ts';
import type { BucketSchema } from '../contract/value-codec.ts';
import { createAsyncStream } from './async-stream.ts';
import { applySchema, encodeWithSchema, refuseComputedWrite } from './bucket-schema.ts';
import { type CallGuard, type CallOptions, copyItem } from './call-guard.ts';
import { decodeStreamValue } from './decode-stream-value.ts';
import { createGetOrSet } from './get-or-set.ts';
import { discardLoads } from './running-loads.ts';
import { readPagesUpTo } from './pagination.ts';
import { RowIterator } from './row-iterator.ts';
import type {
  ArgsOf,
  ItemOf,
  ListingName,
  OptionsOf,
  ReplyOf,
  SiblingsReplyOf,
  ValueOf,
} from '../contract/operations/operation-map.ts';
import { BINARY_MARK, type StoredValue, toValueText, unmarkBinary } from '../model/base/stored-value.ts';
import { isRecord } from '../model/base/is-json.ts';
import type { ViewOptions } from '../contract/types/view.ts';
import { View } from './live-view.ts';
import { createPatch } from './patch.ts';
import { rethrowFor } from './restate-error.ts';
import { createTake } from './take.ts';

/**
 * A row of a reply or a stream. `value` is the stored text. It is absent if the row describes a delete or a
 * set member.
 */
interface Row {
  readonly key?: string;
  readonly value?: string;
  readonly version?: string;
}

/** The row `R` with a decoded `value` field: `{ key, value: string }` becomes `{ key, value: T }`. */
type Decoded<R, T> = { [K in keyof R]: K extends 'value' ? DecodedText<R[K], T> : R[K] };
/** Replaces `string` with `T`, and keeps the `undefined` of an optional field. */
type DecodedText<Text, T> = Text extends string ? T : Text;

const READ_HINT = 'to see the value, read it without the schema';

const rethrowForSiblings = rethrowFor({ usage: 'siblings(key, options?)', options: ['bucket'] });
const CHANGES = { usage: 'changes(options?)' };

const waitForAll = <T>(items: MaybePromise<T>[]): MaybePromise<T[]> =>
  items.some((item) => item instanceof Promise) ? Promise.all(items) : (items as T[]);

/** `T` is the type that the user expects. Only a schema can verify it. */
function decode<T>(
  schema: BucketSchema | undefined,
  key: unknown,
  stored: StoredValue,
  parse = decodeValue,
): MaybePromise<T> {
  if (schema?.['~stored']) return toValueText(stored) as T;
  const isBinary = typeof stored !== 'string' && stored[0] === BINARY_MARK;
  const value = isBinary ? unmarkBinary(stored) : parse(toValueText(stored));
  return (schema ? applySchema(schema, key, value, READ_HINT) : value) as MaybePromise<T>;
}

function decodeRow<T, R extends Row>(
  schema: BucketSchema | undefined,
  row: R,
  key?: string,
): MaybePromise<Decoded<R, T>>;
function decodeRow(schema: BucketSchema | undefined, row: Row, key = row.key): MaybePromise<object> {
  if (row.value === undefined) return row;
  return andThen(decode(schema, key, row.value), (value) => ({ ...row, value }));
}

/** Several streams may share the item, so the result has none of its objects. */
function decodeChange(
  schema: BucketSchema | undefined,
  item: Row & { tags?: readonly string[] },
): MaybePromise<object> {
  const change: Record<string, unknown> = { ...item };
  if (item.tags) change['tags'] = [...item.tags];
  if (item.value === undefined) return change;
  return andThen(decode(schema, item.key, item.value, decodeStreamValue), (value) => {
    change['value'] = value;
    return change;
  });
}

type ListedRow<N extends ListingName> = ValueOf<N, 'stored'>[number];

/** Only this call has the row. Changing it is several times faster than a copy. */
function decodeEntry<T>(
  schema: BucketSchema | undefined,
  row: ListedRow<'entries'>,
): MaybePromise<KeyValue<T>> {
  const entry: Mutable<KeyValue<unknown> & Pick<typeof row, 'by'>> = row;
  // The name of the writer is not part of a `KeyValue`.
  delete entry.by;
  return andThen(decode(schema, row.key, row.value), (value) => {
    entry.value = value;
    return entry as KeyValue<T>;
  });
}

export function createKeyReader(guard: CallGuard, schema?: BucketSchema): KeyReader {
  const list = <N extends ListingName, T>(
    name: N,
    args: ArgsOf<N>,
    options: CallOptions<ListingName>,
    toItem: (row: ListedRow<N>) => MaybePromise<T>,
  ) => {
    const request = (page: OptionsOf<ListingName>) =>
      guard.call<ListingName, Reply<ListedRow<N>[]>>(name, args, options, (reply) => reply, page);
    const open = () => new RowIterator(readPagesUpTo(request, options?.limit));
    return createAsyncStream(open, options, toItem);
  };
  return {
    get: <T>(key: string, options?: ReadOptions) =>
      guard.call('get', [key], options, ({ found, value }) =>
        found ? decode<T>(schema, key, value, guard.invoker.decode) : undefined,
      ),
    entry: <T>(key: string, options?: EntryOptions) =>
      guard.call('entry', [key], options, ({ found, value }) =>
        found ? decodeRow<T, typeof value>(schema, value) : undefined,
      ),
    has: (key, options) => guard.call('has', [key], options),
    getMany<T>(keys: Iterable<string>, options?: ReadOptions) {
      const decodeAll = ({ value: rows }: ReplyOf<'getMany', 'stored'>) => {
        const values = rows.map(({ key, value }) => (value ? decode<T>(schema, key, value) : undefined));
        return waitForAll(values);
      };
      return guard.call('getMany', () => [parseList(keys, 'keys')], options, decodeAll);
    },
    smembers: (key, options) => list('smembers', [key], options, (member) => member),
    sismember: (key, member, options) => guard.call('sismember', [key, member], options),
    scard: (key, options) => guard.call('scard', [key], options, getCount),
    count: (range) => guard.call('count', [], range, getCount),
    keys: (range) => list('keys', [], range, (key) => key),
    entries: <T>(range?: ScanOptions) => list('entries', [], range, (row) => decodeEntry<T>(schema, row)),
  };
}

export function createKeyValueStore(guard: CallGuard, schema?: BucketSchema): KeyValueStore {
  const toChange = <T>(item: ItemOf<'watch', 'stored'>) =>
    decodeChange(schema, item) as MaybePromise<FeedItem<T>>;

  // Only a watch with `since` has items that are not changes.
  function watch<T>(options?: FeedOptions & { readonly since?: undefined }): AsyncStream<PeerChange<T>>;
  function watch<T>(options: FeedOptions): AsyncStream<FeedItem<T>>;
  function watch(options?: FeedOptions): AsyncStream<FeedItem<unknown>> {
    return guard.stream('watch', [], options, toChange);
  }

  const store = { ...createKeyReader(guard, schema), ...createWriter(guard, schema) };
  return {
    ...store,
    take: createTake(guard, store),
    siblings<T>(key: string, options?: BucketOption) {
      const toSiblings = ({ value, context }: SiblingsReplyOf<'entry', 'stored'>) => {
        const rows = value.values.map((row) => decodeRow<T, typeof row>(schema, row, key));
        return andThen(waitForAll(rows), (values) => ({ values, context: context ?? undefined }));
      };
      return guard.call('entry', [key], options, toSiblings, { siblings: true }).catch(rethrowForSiblings);
    },
    explain: <T>(key: string, options?: ReadOptions) =>
      guard.call('explain', [key], options, ({ value }) => {
        const rows = value.writes.map((row) => decodeRow<T, typeof row>(undefined, row));
        return andThen(waitForAll(rows), (writes) => ({ ...value, writes }));
      }),
    watch,
    view: <T>(options?: ViewOptions) => new View(guard, (key, text) => decode<T>(schema, key, text), options),
    changes<T>(options?: FeedOptions) {
      const start = options?.since === undefined ? { since: 'now' } : undefined;
      return guard.stream('watch', [], options, toChange<T>, start, CHANGES);
    },
  };
}

type Pair = readonly [key: string, value: unknown];
type EncodedPair = readonly [key: string, text: string];

type Writer = Omit<
  KeyValueStore,
  keyof KeyReader | 'take' | 'siblings' | 'explain' | 'watch' | 'changes' | 'view'
>;

function createWriter(guard: CallGuard, schema: BucketSchema | undefined): Writer {
  const toStoredText = schema?.['~stored'] ?? encodeValue;
  const toText = (value: unknown): string => toStoredText(value, guard.invoker.limits);
  const userSchema = schema?.['~stored'] ? undefined : schema;
  const encode = (key: string, value: unknown, serialize = toText): MaybePromise<EncodedPair> => {
    if (!userSchema) return [key, serialize(value)];
    return andThen(encodeWithSchema(userSchema, key, value, serialize), (text): EncodedPair => [key, text]);
  };
  const encodeSet = (key: string, value: unknown): MaybePromise<ArgsOf<'set'>> =>
    schema ? encode(key, value) : [key, encodeStoredValue(value, guard.invoker.limits)];
  // These two encoders pass malformed items through unchanged, and the operation rejects them.
  const encodePair = (pair: Pair, i: number): MaybePromise<Pair> => {
    if (!isPair(pair)) return pair;
    const [key, value] = pair;
    return encode(key, value, (valid) => checkItem('pair', i, () => toText(valid)));
  };
  const encodeChange =
    (options: unknown) =>
    (item: KeyChange, i: number): MaybePromise<KeyChange> => {
      if (!isRecord(item)) return item;
      const change = copyItem(item);
      if (change.deleted) discardLoads(guard, options, change.key);
      if (change.value === undefined) return change;
      const encoded = encode(change.key, change.value, (valid) =>
        checkItem('change', i, () => toText(valid)),
      );
      return andThen(encoded, ([, value]) => ({ ...change, value }));
    };
  // Returns a function that discards the matching `getOrSet` loads, and then returns the arguments unchanged.
  // The guard calls that function only if the delete starts.
  const toDeleteArgs = <A extends [key?: string]>(options: unknown, ...args: A) => {
    return () => {
      discardLoads(guard, options, args[0]);
      return args;
    };
  };
  return {
    getOrSet: createGetOrSet(guard, encode, (key, text) => decode(schema, key, text)),
    set: (key, value, options) => guard.call('set', () => encodeSet(key, value), options),
    patch: createPatch(guard, userSchema),
    setMany: (rows, options) =>
      guard.call('setMany', encodeList(rows, '[key, value] pairs', encodePair), options, getResults),
    batch: (changes, options) =>
      guard.call('batch', encodeList(changes, 'changes', encodeChange(options)), options, getResults),
    delete: (key, options) => guard.call('delete', toDeleteArgs(options, key), options),
    touch: (key, options) => guard.call('touch', [key], options),
    clear: (range) => guard.call('clear', toDeleteArgs(range), range, getCount),
    invalidate: (filter) => guard.call('invalidate', toDeleteArgs(filter), filter, getCount),
    incr: (key, by = 1, options) => guard.call('incr', [key, by], options),
    sadd: (key, members, options) =>
      guard.call('sadd', toSetMemberArgs(key, members), options, ({ value }) => value.added),
    srem: (key, members, options) =>
      guard.call('srem', toSetMemberArgs(key, members), options, ({ value }) => value.removed),
    ...(userSchema && { incr: refuseComputedWrite, sadd: refuseComputedWrite, srem: refuseComputedWrite }),
  };
}

/** Returns a function that builds the arguments, so that the guard turns its errors into a rejection. */
function encodeList<T>(
  items: Iterable<T>,
  what: string,
  encodeItem: (item: T, i: number) => MaybePromise<T>,
) {
  return () => {
    const encoded = parseList(items, what).map(encodeItem);
    return andThen(waitForAll(encoded), (list) => [list] as const);
  };
}

/** Like `encodeList`, for one set member or several. */
function toSetMemberArgs(key: string, members: string | Iterable<string>): () => ArgsOf<'sadd'> {
  return () => {
    const parsed = typeof members === 'object' ? parseList(members, 'members') : members;
    return [key, parsed];
  };
}

const isPair = (item: unknown): boolean => Array.isArray(item) && item.length === 2;

const getCount = ({ value }: Reply<{ count: number }>): number => value.count;

const getResults = <T>({ value }: Reply<{ results: T[] }>): T[] => value.results;
