import { DEFAULT_BUCKET } from '../../model/base/ids.js';
import { RumeurError } from '../../model/base/errors.js';
import type { PutOp, WriteOp } from '../../model/write-op.js';
import { changeOps, pairOps, termsIn, withIdempotencyKey } from '../../contract/arguments.js';
import type { ValueLimits } from '../../contract/json.js';
import { allWithQuorum, withQuorum } from './writes/quorum.js';
import type { Row, WriteResult } from '../../contract/types/rows.js';
import type { SetResult } from '../../contract/types/options.js';
import { checkKey, encodeRaw, encodeValue } from '../../contract/values.js';
import { listedValue, valueFor } from '../../contract/json-text.js';
import type { Caller, Handler, Reply } from '../../contract/operation.js';
import type { Options } from '../../contract/options.js';
import { soon } from '../../contract/maybe-promise.js';

export const get: Handler = ({ service }, [key], options) => {
  checkKey(key);
  if (options.siblings === true) {
    return soon(service.kv.siblings(bucketOf(options), key), ({ values, context }) => {
      const value = values.map((sibling) => valueFor(sibling.value, options));
      if (value.filter((one) => one instanceof Uint8Array).length > MOST_ATTACHED) throw tooManyBytes();
      return { value, context: context ?? null, found: value.length > 0 };
    });
  }
  return soon(service.kv.read(bucketOf(options), key), (value) =>
    value === undefined ? { value: null, found: false } : { value: valueFor(value, options), found: true },
  );
};

export const entry: Handler = ({ service }, [key], options) => {
  checkKey(key);
  if (options.siblings === true) {
    return soon(service.kv.siblings(bucketOf(options), key), ({ values, context }) => ({
      value: {
        key,
        values: values.map(({ value, ...about }) => ({ ...listedValue(value, options), ...about })),
      },
      context: context ?? null,
      found: values.length > 0,
    }));
  }
  return soon(service.kv.entry(bucketOf(options), key), (row) =>
    row === undefined ? { value: null, found: false } : { value: rowFor(row, options), found: true },
  );
};

const rowFor = (row: Row, options: Options): object => ({ ...row, value: valueFor(row.value, options) });

/** Clients of Socket.IO take no more in one message. */
const MOST_ATTACHED = 10;

const tooManyBytes = (): RumeurError =>
  new RumeurError('VALUE_TOO_LARGE', `more than ${MOST_ATTACHED} values of bytes stand side by side`, {
    hint: 'read them with the library; a write without a context replaces them all',
  });

export const set: Handler = async (caller, [key, value], options) => {
  const op = { ...toOp(key, value, options, caller.limits), ...termsIn(options) };
  const { version, timestamp } = await writeOne(caller, options, op);
  return {
    value: await withQuorum(
      caller.service.kv,
      bucketOf(options),
      op.key,
      { version, timestamp } as SetResult,
      options,
    ),
  };
};

export const touch: Handler = async (caller, [key], options) => {
  checkKey(key);
  return { value: await writeOne(caller, options, { key, touch: true, ...termsIn(options) }) };
};

export const remove: Handler = async (caller, [key], options) => {
  checkKey(key);
  const op = { key, value: null, ...termsIn(options) };
  const deleted = await writeOne(caller, options, op);
  return { value: await withQuorum(caller.service.kv, bucketOf(options), key, deleted, options) };
};

export const setMany: Handler = (caller, [rows], options) =>
  writeAll(
    caller,
    options,
    pairOps(rows, (key, value) => toOp(key, value, options, caller.limits)),
  );

export const batch: Handler = (caller, [changes], options) =>
  writeAll(
    caller,
    options,
    changeOps(changes, (key, value): PutOp => {
      if (value !== undefined) return toOp(key, value, options, caller.limits);
      checkKey(key);
      return { key, value: null };
    }),
  );

async function writeAll(caller: Caller, options: Options, ops: readonly WriteOp[]): Promise<Reply> {
  // The bucket is looked up even when there is nothing to write to it.
  if (ops.length === 0) await caller.service.kv.scan(bucketOf(options), { limit: 1, keysOnly: true });
  const results =
    ops.length === 0
      ? []
      : await caller.write(bucketOf(options), withIdempotencyKey(ops, options.idempotencyKey), options);
  await allWithQuorum(caller.service.kv, bucketOf(options), ops, results, options);
  return { value: { count: ops.length } };
}

export const bucketOf = ({ bucket }: Options): string => bucket ?? DEFAULT_BUCKET;

async function writeOne(caller: Caller, options: Options, op: WriteOp): Promise<WriteResult> {
  const [result] = await caller.write(bucketOf(options), [op], options);
  if (result === undefined) throw new RumeurError('INTERNAL', 'the write came back without a result');
  return result;
}

function toOp(key: unknown, value: unknown, { raw }: Options, limits: ValueLimits): PutOp {
  checkKey(key, limits);
  return { key, value: raw === true ? encodeRaw(value, limits) : encodeValue(value, limits) };
}
