import * as z from 'zod';
import { invalidArgument } from '../../model/base/errors.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { MAX_SHARDS } from '../../model/placement/stored-names.ts';
import { parseDotWriterId } from '../../model/vector/dot.ts';
import {
  AMOUNT,
  CHANGES,
  checkSetMember,
  KEY,
  type Mutable,
  SET_MEMBERS,
  PAIRS,
  parseWriteOptions,
  STORED_VALUE,
  withIdempotencyKey,
} from '../../contract/shared-arguments.ts';
import { DEFAULT_PAGE_ROWS, MAX_LIST, MAX_PAGE_BYTES } from '../../contract/limits.ts';
import { andThen } from '../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../contract/operation.ts';
import {
  CONDITION_OPTIONS,
  getBucket,
  type Options,
  pickOptions,
  VISIBILITY_OPTIONS,
} from '../../contract/shared-options.ts';
import { type Argument, defineOption, flagOption } from '../../contract/parameter-builders.ts';
import { parseList } from '../../contract/key-value-validation.ts';
import { listVisibleBuckets } from '../auth/allow-all.ts';
import { readManyWithConsistency, readWithConsistency } from '../consensus/linearizable-read.ts';
import { type Caller, defineOperation, type HandlerReply, type Operation } from '../define-operation.ts';
import { EPHEMERAL_OPTIONS, writeEphemeral } from '../ephemeral/operations.ts';
import type { Page, Row, WriteResult } from '../../contract/types/rows.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { createLeaseError, type PutOp, toTextPut, type WriteOp } from '../../model/write-op.ts';
import type { StoredValue } from '../../model/base/stored-value.ts';
import { catchUpWithCluster } from '../cluster/catch-up-with-cluster.ts';
import { countKeys } from '../placement/count-keys.ts';
import { routeByKey, routeKeyList, routeScan } from '../placement/route-call.ts';
import { BULK_DELETE_OPERATIONS } from './writes/bulk-delete-operations.ts';
import { parseBounds, requireBoundSupport } from './writes/bounds.ts';
import { PATCH_OPERATION } from './writes/patch-operation.ts';
import { COMMIT_OPTIONS, toWritten, writeOne } from './writes/write-one.ts';
import { parseSelection, SELECTION_OPTIONS } from './reads/parse-selection.ts';
import { checkAttachments } from './reads/check-attachments.ts';
import type { ReadBudget } from './reads/read-budget.ts';
import { awaitBatchQuorum, awaitQuorum } from './writes/write-quorum.ts';
import { checkSince, isBehindCacheFeed, SINCE_OPTIONS } from '../watch/check-since.ts';
import type { SetResult } from '../../contract/types/options.ts';
import type { EntriesRow, ReplyOf } from '../../contract/operations/operation-map.ts';
import type { SetMembersOp } from '../../model/consensus/leader-command-types.ts';

const KEYS: Argument<string[]> = {
  name: '[keys]',
  description: `at most ${MAX_LIST} keys`,
  example: ['city', 'country'],
  schema: () => z.array(KEY.schema()).max(MAX_LIST),
  parse: (input, context, options) => parseList(input, 'keys').map((key) => KEY.parse(key, context, options)),
};

const PAGE_OPTIONS = { ...SELECTION_OPTIONS, ...pickOptions('after', 'reverse', 'limit') };
const SKIP_SHARDS = defineOption('for the console: leave out these shards, whose holders are down', () =>
  z.array(z.int().min(0)).max(MAX_SHARDS),
);

const NOT_FOUND = { value: null, found: false } as const;

/** Returns the caller id of a client with a JWT. */
const findSubjectId = ({ auth }: Caller): string | undefined => auth.subjectGrants && auth.callerId;

const defineCounterOperation = (name: 'incr' | 'decr', summary: string, sign: 1 | -1): Operation =>
  defineOperation({
    name,
    summary,
    args: [KEY, AMOUNT],
    options: { ...pickOptions('bucket', 'ttlMs', 'expiresAt', 'min', 'max', 'clamp'), ...COMMIT_OPTIONS },
    output: ({ reply, written, ackedBy }) =>
      reply(z.strictObject({ value: z.int(), expiresAt: z.number().exactOptional(), ...written, ackedBy })),
    access: 'write',
    resource: 'content',
    policies: ['counter', 'leader'],
    http: { method: 'POST', path: `/key/{key}/${name}` },
    uses: ['engine', 'kv', 'storedBytes'],
    route: (call) => {
      requireBoundSupport(call.caller.services.engine, parseBounds(call.options));
      return routeByKey(call);
    },
    handler: async (caller, [key, by = 1], options) => {
      const { services } = caller;
      requireBoundSupport(services.engine, parseBounds(options));
      const bucket = getBucket(options);
      const subject = findSubjectId(caller);
      if (subject) services.storedBytes.chargeIncrement(subject, bucket, key);
      const result = await caller.trackWrite(key.length, () =>
        services.kv.increment(bucket, key, sign * by, options),
      );
      return { value: await awaitQuorum(services.kv, bucket, key, result, options) };
    },
  });

export const KV_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'get',
    summary: 'reads a value',
    args: [KEY],
    options: pickOptions('bucket', 'raw', 'siblings', 'consistency'),
    output: ({ lookup, value }) => lookup(value),
    access: 'read',
    resource: 'key',
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key], options) =>
      options.consistency ? readConsistentValue(caller, key, options) : readValue(caller, key, options),
  }),
  defineOperation({
    name: 'set',
    summary: 'writes a value',
    args: [KEY, STORED_VALUE],
    options: {
      ...pickOptions('bucket', 'raw', 'context', 'ifVersion', 'ttlMs', 'tags', 'lease'),
      ...COMMIT_OPTIONS,
      ...EPHEMERAL_OPTIONS,
    },
    output: ({ reply, written, ackedBy }) =>
      reply(
        z.strictObject({
          ...written,
          ackedBy,
          restoreToken: z
            .string()
            .exactOptional()
            .describe('with `ephemeral`: the value for the option `restores`'),
        }),
      ),
    access: 'write',
    resource: 'key',
    http: { method: 'PUT', path: '/key/{key}', echoesValue: true },
    uses: ['ephemeral', 'kv', 'status'],
    handler: (caller, [key, value], options) => {
      const op = { key, value, ...parseWriteOptions(options) };
      if (options.lease !== undefined) return writeLeased(caller, toTextPut(op), options.lease, options);
      const isEphemeral = options.ephemeral === true || options.restores !== undefined;
      if (!isEphemeral) {
        return writeOne(caller, op, options, toWritten);
      }
      return writeEphemeral(caller, getBucket(options), toTextPut(op), options, (owned) =>
        writeOne(caller, owned, options, toWritten),
      );
    },
  }),
  defineOperation({
    name: 'delete',
    summary: 'deletes a key',
    args: [KEY],
    options: { ...pickOptions('bucket', 'context', 'ifVersion'), ...COMMIT_OPTIONS },
    output: ({ reply, changed, ackedBy }) => reply(z.strictObject({ ...changed, ackedBy })),
    access: 'write',
    resource: 'key',
    http: { method: 'DELETE', path: '/key/{key}' },
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key], options) => {
      const op = { key, value: null, ...parseWriteOptions(options) };
      const subject = findSubjectId(caller);
      if (subject) caller.services.storedBytes.chargeDeletes(subject, getBucket(options), [op]);
      return writeOne(caller, op, options, unchanged);
    },
  }),
  PATCH_OPERATION,
  defineOperation({
    name: 'touch',
    summary: 'sets a new TTL on a value; without `ttlMs`, that of its bucket, or else none',
    args: [KEY],
    options: { ...pickOptions('bucket', 'ttlMs'), ...VISIBILITY_OPTIONS },
    output: ({ reply, changed }) => reply(z.strictObject(changed)),
    access: 'write',
    resource: 'content',
    http: { method: 'POST', path: '/key/{key}/touch' },
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key], options) => {
      caller.services.storedBytes.chargeRewrite(caller.auth.callerId, getBucket(options), key);
      return writeOne(caller, { key, touch: true, ...parseWriteOptions(options) }, options, unchanged);
    },
  }),
  defineOperation({
    name: 'lease',
    summary: 'starts the load of a missing value; pass the lease and the same tags to `set`',
    args: [KEY],
    options: pickOptions('bucket', 'tags'),
    output: ({ reply }) => reply(z.strictObject({ lease: z.string() })),
    access: 'write',
    resource: 'content',
    http: { method: 'POST', path: '/key/{key}/lease' },
    uses: ['kv'],
    handler: async (caller, [key], options) => {
      const bucket = getBucket(options);
      const write = (ops: readonly PutOp[]): Promise<WriteResult[]> => caller.write(bucket, ops);
      const { kv } = caller.services;
      const lease = await kv.leases.grant(bucket, key, options.tags ?? [], write);
      return { value: { lease } };
    },
  }),
  defineOperation({
    name: 'entry',
    summary: 'reads a value with the version and timestamp of its write',
    args: [KEY],
    options: { ...pickOptions('bucket', 'raw', 'siblings', 'consistency'), ...SINCE_OPTIONS },
    output: ({ lookup, row, siblings }) => lookup(z.union([row, siblings]).nullable()),
    access: 'read',
    resource: 'key',
    http: {
      method: 'GET',
      path: '/key/{key}',
      sendsEntry: true,
      output: ({ row, nodeRole, siblings }) => z.union([row.extend({ nodeRole }), siblings]),
    },
    uses: ['kv', 'placement', 'storedBytes', 'watch'],
    handler: (caller, [key], options) => {
      const { services } = caller;
      const read = () =>
        readWithConsistency(services.kv, options, () => readEntry(caller, key, options), [key]);
      if (options.purpose !== 'cache') {
        checkSince(services, options);
        return read();
      }
      if (!isBehindCacheFeed(services, options)) return read();
      return andThen(read(), (reply) => ({ ...reply, isBehind: true as const }));
    },
  }),
  defineOperation({
    name: 'getMany',
    summary: 'reads up to 25,000 values from one consistent state',
    args: [KEYS],
    options: pickOptions('bucket', 'raw', 'consistency'),
    output: ({ reply, valueFields }) =>
      reply(z.array(z.strictObject({ key: z.string(), found: z.boolean(), ...valueFields }))),
    access: 'read',
    resource: 'keyList',
    http: { method: 'POST', path: '/get-many', list: 'values' },
    route: routeKeyList,
    uses: ['consensus', 'kv', 'storedBytes'],
    handler: (caller, [keys], options) => {
      const { services, codec } = caller;
      const read = () => services.kv.readMany(getBucket(options), keys, findBudget(caller));
      const toRow = (text: string | undefined, i: number) => {
        const key = keys[i] as string;
        if (text === undefined) return { key, found: false };
        return { key, found: true, ...codec.decodeListed(text, options) };
      };
      const texts = readManyWithConsistency(services, options, read, { keys });
      return andThen(texts, (found) => ({ value: found.map(toRow) }));
    },
  }),
  defineOperation({
    name: 'setMany',
    summary: 'writes up to 25,000 values in one commit',
    args: [PAIRS],
    options: { ...pickOptions('bucket', 'raw'), ...COMMIT_OPTIONS },
    output: ({ reply, count, written, ackedBy }) =>
      reply(z.strictObject({ count, results: z.array(z.strictObject({ ...written, ackedBy })) })),
    access: 'write',
    resource: 'keyList',
    uses: ['kv'],
    handler: (caller, [ops], options) => writeAll(caller, ops, options, toAllWritten),
  }),
  defineOperation({
    name: 'batch',
    summary: 'writes and deletes up to 25,000 keys atomically, in one commit',
    args: [CHANGES],
    options: { ...pickOptions('bucket', 'raw'), ...COMMIT_OPTIONS },
    output: ({ reply, count, changed, ackedBy }) =>
      reply(z.strictObject({ count, results: z.array(z.strictObject({ ...changed, ackedBy })) })),
    access: 'write',
    resource: 'keyList',
    http: { method: 'POST', path: '/batch' },
    uses: ['kv', 'storedBytes'],
    handler: (caller, [ops], options) => {
      const subject = findSubjectId(caller);
      if (subject) caller.services.storedBytes.chargeDeletes(subject, getBucket(options), ops);
      return writeAll(caller, ops, options, unchanged);
    },
  }),
  defineOperation({
    name: 'keys',
    summary: 'lists keys in byte order',
    options: { ...PAGE_OPTIONS, ...pickOptions('consistency') },
    output: ({ page }) => page(z.string()),
    access: 'read',
    resource: 'range',
    http: { method: 'GET', path: '/keys', list: 'keys' },
    uses: ['consensus', 'engine', 'kv', 'storedBytes'],
    handler: (caller, _args, options) => readPage(caller, options, KEYS_ONLY),
    streamsPages: true,
    route: routeScan,
  }),
  defineOperation({
    name: 'entries',
    summary: 'lists keys with their values',
    options: {
      ...PAGE_OPTIONS,
      ...pickOptions('conflicts', 'maxValueBytes', 'raw', 'consistency'),
      skipShards: SKIP_SHARDS,
    },
    output: ({ page, listedRow }) => page(listedRow),
    access: 'read',
    resource: 'range',
    http: { method: 'GET', path: '/entries', list: 'entries' },
    uses: ['consensus', 'diagnostics', 'engine', 'kv', 'storedBytes'],
    handler: (caller, _args, options) => readPage(caller, options, createEntryFormat(caller, options)),
    streamsPages: true,
    route: routeScan,
  }),
  ...BULK_DELETE_OPERATIONS,
  defineCounterOperation('incr', 'increments a counter and returns its new value', 1),
  defineCounterOperation('decr', 'decrements a counter and returns its new value', -1),
  defineOperation({
    name: 'sadd',
    summary: 'adds members to a set',
    args: [KEY, SET_MEMBERS],
    options: { ...pickOptions('bucket', 'idempotencyKey'), ...CONDITION_OPTIONS, ...VISIBILITY_OPTIONS },
    output: ({ reply, count }) => reply(z.strictObject({ added: count })),
    access: 'write',
    resource: 'content',
    policies: ['set', 'leader'],
    http: { method: 'POST', path: '/key/{key}/members' },
    uses: ['kv', 'storedBytes'],
    handler: async (caller, [key, members], options) => {
      const added = await changeSetMembers(caller, { key, members, areIn: true }, options);
      return { value: { added } };
    },
  }),
  defineOperation({
    name: 'srem',
    summary: 'removes members from a set',
    args: [KEY, SET_MEMBERS],
    options: { ...pickOptions('bucket', 'idempotencyKey'), ...CONDITION_OPTIONS, ...VISIBILITY_OPTIONS },
    output: ({ reply, count }) => reply(z.strictObject({ removed: count })),
    access: 'write',
    resource: 'content',
    policies: ['set', 'leader'],
    http: { method: 'POST', path: '/key/{key}/members/remove' },
    uses: ['kv', 'storedBytes'],
    handler: async (caller, [key, members], options) => {
      const removed = await changeSetMembers(caller, { key, members, areIn: false }, options);
      return { value: { removed } };
    },
  }),
  defineOperation({
    name: 'smembers',
    summary: 'lists the members of a set',
    args: [KEY],
    options: pickOptions('bucket', 'after', 'limit', 'consistency'),
    output: ({ page }) => page(z.string()),
    access: 'read',
    resource: 'key',
    policies: ['set', 'leader'],
    http: { method: 'GET', path: '/members/{key}', list: 'members' },
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key], options) => {
      const { services } = caller;
      const { after, limit = DEFAULT_PAGE_ROWS } = options;
      if (after !== undefined) checkSetMember(after);
      const range = after === undefined ? { limit } : { limit, after };
      const read = () => services.kv.members(getBucket(options), key, range, findBudget(caller));
      const page = readWithConsistency(services.kv, options, read, [key]);
      return andThen(page, (found) => toPageReply(found, unchanged));
    },
  }),
  defineOperation({
    name: 'buckets',
    summary: 'lists the buckets with their policies and key counts',
    options: {
      catchUp: flagOption(
        'first fetch the writes of all peers, for at most 6 s. `mayLack` then names the peers whose writes a gossip bucket may lack',
      ),
    },
    output: ({ reply, bucketInfo, policy }) => {
      const { notReady, mayLack } = bucketInfo.shape;
      const withoutCounts = z.strictObject({ policy, notReady, mayLack });
      const row = z.union([bucketInfo, withoutCounts]);
      return reply(z.record(z.string(), row));
    },
    access: 'read',
    resource: 'own',
    http: { method: 'GET', path: '/buckets' },
    uses: ['engine', 'kv', 'placement', 'status'],
    handler: async (caller, _args, { catchUp = false }) => {
      const findLacking = catchUp ? await catchUpWithCluster(caller.services.engine) : undefined;
      const notReady = caller.services.status.readiness().sync !== undefined;
      const rows = listVisibleBuckets(caller).map(async ({ bucket, mayCount }) => {
        const info = mayCount ? await countKeys(caller, bucket) : { policy: bucket.policy.name };
        // Only its leader knows what a leader bucket lacks.
        const mayLack = bucket.policy.usesConsensus ? [] : (findLacking?.(bucket.storedNames) ?? []);
        const row = { ...info, ...(notReady && { notReady }), ...(mayLack.length > 0 && { mayLack }) };
        return [bucket.uniqueName, row] as const;
      });
      return { value: Object.fromEntries(await Promise.all(rows)) };
    },
  }),
];

export const LIST_KEYS = KV_OPERATIONS.find(({ name }) => name === 'keys') as Operation;

type ReadingCaller = Caller<'kv' | 'storedBytes'>;

export function findBudget(caller: ReadingCaller): ReadBudget | undefined {
  const subject = findSubjectId(caller);
  return subject ? caller.services.storedBytes.createReadBudget(subject) : undefined;
}

type GetReply = MaybePromise<HandlerReply<'get'>>;

const readConsistentValue = (caller: ReadingCaller, key: string, options: Options): GetReply =>
  readWithConsistency(caller.services.kv, options, () => readValue(caller, key, options), [key]);

/** The time of a cached read grows with the memory that it allocates, so this path creates no closure. */
function readValue(caller: ReadingCaller, key: string, options: Options): GetReply {
  if (options.siblings) return readSiblingValues(caller, key, options);
  const { kv } = caller.services;
  const bucket = getBucket(options);
  const budget = findBudget(caller);
  const stored = kv.read(bucket, key, budget, caller.minValueBytes);
  if (stored instanceof Promise) return stored.then(toValueReply.bind(undefined, caller, options));
  return toValueReply(caller, options, stored);
}

function toValueReply(
  { codec }: Caller,
  options: Options,
  stored: StoredValue | undefined,
): HandlerReply<'get'> {
  if (stored === undefined) return NOT_FOUND;
  const value = typeof stored === 'string' ? codec.decode(stored, options) : stored;
  return { value, found: true };
}

function readSiblingValues(caller: ReadingCaller, key: string, options: Options): GetReply {
  const { services, codec } = caller;
  return andThen(services.kv.siblings(getBucket(options), key, findBudget(caller)), ({ values, context }) => {
    const value = values.map((sibling) => codec.decode(sibling.value, options));
    checkAttachments(value);
    return { value, context: context ?? null, found: value.length > 0 };
  });
}

function readEntry(
  caller: ReadingCaller,
  key: string,
  options: Options,
): MaybePromise<HandlerReply<'entry'>> {
  const { services, codec } = caller;
  const budget = findBudget(caller);
  if (!options.siblings) {
    return andThen(services.kv.entry(getBucket(options), key, budget), (row) => {
      if (row === undefined) return NOT_FOUND;
      const decoded = { ...row, value: codec.decode(row.value, options) };
      return { value: decoded, found: true };
    });
  }
  return andThen(services.kv.siblings(getBucket(options), key, budget), ({ values, context }) => {
    const decoded = values.map(({ value, ...writeId }) => ({
      ...codec.decodeListed(value, options),
      ...writeId,
    }));
    return { value: { key, values: decoded }, context: context ?? null, found: values.length > 0 };
  });
}

/** How the rows of a scan appear in the reply. */
interface RowFormat<T> {
  readonly keysOnly: boolean;
  readonly format: (row: Row) => T;
}

const KEYS_ONLY: RowFormat<string> = { keysOnly: true, format: ({ key }) => key };

function createEntryFormat(
  { services, codec }: Caller<'diagnostics'>,
  options: Options,
): RowFormat<EntriesRow<'json'>> {
  // Cache the writers' names, because a scan returns many rows from only a few writers.
  const writers = new Map<WriterId, (timestamp: string) => string | undefined>();
  const createNamer = (writerId: WriterId) => services.diagnostics.createAuthorNamer(writerId);
  // A scan builds new rows. Changing them is several times faster than a copy.
  const format = (row: Row): EntriesRow<'json'> => {
    const nameAuthor = writers.getOrInsertComputed(parseDotWriterId(row.version), createNamer);
    const valueFields = row.omitted === undefined ? codec.decodeListed(row.value, options) : {};
    const listed: Mutable<EntriesRow<'json'>> = Object.assign(row, valueFields);
    if (!('value' in valueFields)) delete listed.value;
    listed.by = nameAuthor(row.timestamp);
    return listed;
  };
  return { keysOnly: false, format };
}

function readPage<T>(
  caller: Caller<'consensus' | 'engine' | 'kv' | 'storedBytes'>,
  options: Options,
  { keysOnly, format }: RowFormat<T>,
): MaybePromise<Reply<T[]>> {
  const { services, maxPageBytes = MAX_PAGE_BYTES } = caller;
  const { limit = DEFAULT_PAGE_ROWS, conflicts, maxValueBytes } = options;
  const range = {
    ...parseSelection(caller, options),
    limit,
    maxBytes: maxPageBytes,
    keysOnly,
    conflicts,
    maxValueBytes,
  };
  const scan = () => services.kv.scan(getBucket(options), range, findBudget(caller));
  const page = readManyWithConsistency(services, options, scan, { range });
  return andThen(page, (found) => toPageReply(found, format));
}

export function toPageReply<T, Formatted>(
  { rows, after }: Page<T>,
  format: (row: T) => Formatted,
): Reply<Formatted[]> {
  const value = rows.map(format);
  return after === undefined ? { value } : { value, more: true, after };
}

const unchanged = <T>(result: T): T => result;

const toAllWritten = (results: WriteResult[]): SetResult[] => results.map(toWritten);

const NOT_WITH_LEASE = ['ifVersion', 'context', 'idempotencyKey', 'ephemeral', 'restores'];

function writeLeased(
  caller: Caller<'kv'>,
  op: PutOp,
  lease: string,
  options: Options,
): Promise<ReplyOf<'set'>> {
  const conflict = NOT_WITH_LEASE.find((name) => Reflect.get(options, name) !== undefined);
  if (conflict !== undefined) {
    throw invalidArgument(`the options "lease" and "${conflict}" cannot be combined`, 'omit one of them');
  }
  const { kv } = caller.services;
  const leasedOp = kv.leases.attach(getBucket(options), op, lease);
  return writeOne(caller, leasedOp, options, (result) => {
    // A leader skips the write if the placeholder is gone.
    if (result.version === undefined) throw createLeaseError(op.key);
    return toWritten(result);
  });
}

async function writeAll<T extends Partial<SetResult>>(
  caller: Caller<'kv'>,
  ops: readonly WriteOp[],
  options: Options,
  format: (results: WriteResult[]) => T[],
): Promise<Reply<{ count: number; results: T[] }>> {
  const bucket = getBucket(options);
  let results: WriteResult[] = [];
  if (ops.length > 0) {
    results = await caller.write(bucket, withIdempotencyKey(ops, options.idempotencyKey), options);
  } else {
    // An empty batch writes nothing, but it must still fail if the bucket is unknown. This read checks that.
    await caller.services.kv.readMany(bucket, []);
  }
  const acked = await awaitBatchQuorum(caller.services.kv, bucket, ops, format(results), options);
  return { value: { count: ops.length, results: acked } };
}

function changeSetMembers(
  caller: Caller<'kv' | 'storedBytes'>,
  op: SetMembersOp,
  options: Options,
): Promise<number> {
  const { kv, storedBytes } = caller.services;
  const bucket = getBucket(options);
  storedBytes.chargeRewrite(caller.auth.callerId, bucket, op.key);
  const bytes = op.members.reduce((total, member) => total + op.key.length + member.length, 0);
  return caller.trackWrite(bytes, () => kv.changeSetMembers(bucket, op, options));
}
