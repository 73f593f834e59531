/**
 * The data methods shared by the database, by typed buckets and by snapshots. Each method encodes its values,
 * calls one operation and decodes the reply. The operation validates keys and options, so embedded and remote
 * databases reject the same input.
 */
import type { AsyncStream, KeyReader, KeyValueStore } from '../contract/database.js';
import type { StreamItem } from '../contract/invoker.js';
import { type MaybePromise, andThen } from '../contract/maybe-promise.js';
import type { Reply } from '../contract/operation.js';
import type { MutationResult, SetResult } from '../contract/types/options.js';
import { decodeValue, encodeValue, checkItem, parseList } from '../contract/key-value-validation.js';
import type { BucketSchema } from '../contract/value-codec.js';
import { createStream } from './async-stream.js';
import { applySchema } from './bucket-schema.js';
import { type CallGuard, LONG_WRITE, READ, WRITE } from './close-and-abort-guard.js';
import { isRecord } from './connection-errors.js';
import { createGetOrSet, discardLoads } from './get-or-set.js';
import type { LockRequester } from './locks/locks.js';
import { readRows } from './pagination.js';

/** Makes the arguments of an interface's methods `unknown`, because plain JavaScript can pass anything. */
type Untyped<I> = {
  readonly [K in keyof I]: I[K] extends (...args: never) => infer R
    ? (...args: unknown[]) => R extends Promise<unknown> ? Promise<unknown> : AsyncStream<unknown>
    : never;
};

/**
 * A row of a reply or a stream. `value` is the stored text. It is absent if the row describes a delete or a
 * set member.
 */
type Row = Readonly<Record<string, unknown>> & { readonly key?: string; readonly value?: string };

const READ_HINT = 'to see the value, read it without the schema';

const waitForAll = <T>(items: MaybePromise<T>[]): MaybePromise<T[]> =>
  items.some((item) => item instanceof Promise) ? Promise.all(items) : (items as T[]);

function decode(schema: BucketSchema | undefined, key: unknown, text: string): unknown {
  if (schema?.['~stored']) return text;
  return schema ? applySchema(schema, key, decodeValue(text), READ_HINT) : decodeValue(text);
}

function decodeRow(schema: BucketSchema | undefined, row: Row, key: unknown = row.key): MaybePromise<object> {
  if (row.value === undefined) return row;
  return andThen(decode(schema, key, row.value), (value) => ({ ...row, value }));
}

export function createKeyReader(guard: CallGuard, schema?: BucketSchema): KeyReader {
  const list = <T>(
    name: string,
    args: unknown[],
    options: unknown,
    toItem: (row: never) => MaybePromise<T>,
  ) => {
    const request = (page: object) => guard.call(READ, name, args, options, (reply) => reply, page);
    const open = () => readRows<never>(request, isRecord(options) ? options['limit'] : undefined);
    return createStream(open, options, toItem);
  };
  const reader: Untyped<KeyReader> = {
    get: (key, options) =>
      guard.call(READ, 'get', [key], options, ({ found, value }) =>
        found === true ? decode(schema, key, value as string) : undefined,
      ),
    entry: (key, options) =>
      guard.call(READ, 'entry', [key], options, ({ found, value }) =>
        found === true ? decodeRow(schema, value as Row) : undefined,
      ),
    has: (key, options) => guard.call(READ, 'entry', [key], options, ({ found }) => found),
    getMany(keys, options) {
      const decodeAll = ({ value: rows }: Reply): MaybePromise<unknown[]> =>
        waitForAll((rows as Row[]).map(({ key, value }) => value && decode(schema, key, value)));
      return guard.call(READ, 'getMany', () => [parseList(keys, 'keys')], options, decodeAll);
    },
    smembers: (key, options) => list('smembers', [key], options, (member) => member),
    keys: (range) => list('keys', [], range, (key) => key),
    // The name of the writer (`by`) is not part of a `KeyValue`.
    // eslint-disable-next-line @typescript-eslint/no-unused-vars
    entries: (range) => list('entries', [], range, ({ by: _, ...row }: Row) => decodeRow(schema, row)),
  };
  return reader as KeyReader;
}

export function createKeyValueStore(
  guard: CallGuard,
  requestLock: LockRequester,
  schema?: BucketSchema,
): KeyValueStore {
  const toChange = (item: StreamItem): MaybePromise<object> => decodeRow(schema, item);
  const toSiblings = (key: unknown, { value, context }: Reply): MaybePromise<object> => {
    const rows = (value as { values: Row[] }).values.map((row) => decodeRow(schema, row, key));
    return andThen(waitForAll(rows), (values) => ({ values, context: context ?? undefined }));
  };
  const others: Untyped<Pick<KeyValueStore, 'siblings' | 'explain' | 'watch' | 'changes'>> = {
    siblings: (key, options) =>
      guard.call(READ, 'entry', [key], options, (reply) => toSiblings(key, reply), { siblings: true }),
    explain: (key, options) =>
      guard.call(READ, 'explain', [key], options, ({ value }) => {
        const explanation = value as { writes: Row[] };
        return { ...explanation, writes: explanation.writes.map((row) => decodeRow(undefined, row)) };
      }),
    watch: (options) => guard.stream('watch', [], options, toChange),
    changes(options) {
      const hasCursor = isRecord(options) && options['since'] !== undefined;
      return guard.stream('watch', [], options, toChange, hasCursor ? undefined : { since: 'now' });
    },
  };
  return {
    ...createKeyReader(guard, schema),
    ...createWriter(guard, requestLock, schema),
    ...others,
  } as KeyValueStore;
}

type Writer = Omit<KeyValueStore, keyof KeyReader | 'siblings' | 'explain' | 'watch' | 'changes'>;

function createWriter(
  guard: CallGuard,
  requestLock: LockRequester,
  schema: BucketSchema | undefined,
): Untyped<Writer> {
  const validate = (key: unknown, value: unknown): unknown =>
    schema ? applySchema(schema, key, value) : value;
  const encode = (value: unknown): string =>
    (schema?.['~stored'] ?? encodeValue)(value, guard.invoker.limits);
  const encodeSet = (key: unknown, value: unknown): MaybePromise<unknown[]> =>
    schema ? andThen(validate(key, value), (valid) => [key, encode(valid)]) : [key, encode(value)];
  // These two encoders pass malformed items through unchanged, and the operation rejects them.
  const encodePair = (pair: unknown, i: number): unknown => {
    if (!Array.isArray(pair) || pair.length !== 2) return pair;
    return andThen(validate(pair[0], pair[1]), (valid): unknown[] => [
      pair[0],
      checkItem('pair', i, () => encode(valid)),
    ]);
  };
  const encodeChange =
    (options: unknown) =>
    (change: unknown, i: number): unknown => {
      if (!isRecord(change)) return change;
      if (change['deleted']) discardLoads(guard, options, change['key']);
      if (change['value'] === undefined) return change;
      return andThen(validate(change['key'], change['value']), (valid) => ({
        ...change,
        value: checkItem('change', i, () => encode(valid)),
      }));
    };
  const encodeList = (items: unknown, what: string, encodeItem: typeof encodePair) => () =>
    andThen(waitForAll(parseList(items, what).map(encodeItem)), (list) => [list]);
  const toMemberArgs = (key: unknown, members: unknown) => () => [
    key,
    typeof members === 'object' ? parseList(members, 'members') : members,
  ];
  const toDeleteArgs =
    (options: unknown, ...args: unknown[]) =>
    () => {
      discardLoads(guard, options, args[0]);
      return args;
    };
  return {
    getOrSet: createGetOrSet(
      guard,
      requestLock,
      (key, value) => andThen(validate(key, value), encode),
      (key, text) => decode(schema, key, text),
    ) as Untyped<Writer>['getOrSet'],
    set: (key, value, options) => guard.call(WRITE, 'set', () => encodeSet(key, value), options),
    setMany: (rows, options) =>
      guard.call(WRITE, 'setMany', encodeList(rows, '[key, value] pairs', encodePair), options, getResults),
    batch: (changes, options) =>
      guard.call(WRITE, 'batch', encodeList(changes, 'changes', encodeChange(options)), options, getResults),
    delete: (key, options) => guard.call(WRITE, 'delete', toDeleteArgs(options, key), options),
    touch: (key, options) => guard.call(WRITE, 'touch', [key], options),
    clear: (range) => guard.call(LONG_WRITE, 'clear', toDeleteArgs(range), range, pick('count')),
    invalidate: (filter) => guard.call(LONG_WRITE, 'invalidate', toDeleteArgs(filter), filter, pick('count')),
    incr: (key, by = 1, options) => guard.call(WRITE, 'incr', [key, by], options),
    sadd: (key, members, options) =>
      guard.call(WRITE, 'sadd', toMemberArgs(key, members), options, pick('added')),
    srem: (key, members, options) =>
      guard.call(WRITE, 'srem', toMemberArgs(key, members), options, pick('removed')),
  };
}

const pick =
  (name: string) =>
  ({ value }: Reply): unknown =>
    (value as Record<string, unknown>)[name];

const getResults = ({ value }: Reply): unknown =>
  (value as { results: (SetResult | MutationResult)[] }).results;
