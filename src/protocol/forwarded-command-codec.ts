import { Buffer } from 'node:buffer';
import * as z from 'zod';
import { ERROR_CODES, type ErrorBody } from '../model/base/errors.ts';
import { type BucketName, isId, type PeerId, MAX_KEY_BYTES } from '../model/base/ids.ts';
import type { OpResultRow, LeaderCommand, CommandResult } from '../model/consensus/leader-command-types.ts';
import { MAX_LIST, MAX_TAGS, MAX_TRANSACTION_ITEMS } from '../model/base/list-limits.ts';
import type { LockMode } from '../model/consensus/lock-info.ts';
import { isStoredName } from '../model/placement/stored-names.ts';
import {
  MAX_PREPARE_PAUSE_MS,
  MAX_TRANSACTION_BUCKETS,
  REJECTION_CODES,
  type TransactionCommand,
  type TransactionHeader,
  type TransactionVerdict,
} from '../model/transactions/transaction-types.ts';
import { bytes, type Field, MalformedMessage } from './codec/fields.ts';
import { MAX_LOCK_ROWS, MAX_VOTERS } from './limits.ts';

/* Commands for a leader and their responses are sent as JSON. The schemas are built on first use. */

const asJson = <T>(label: string, schema: z.ZodType<T>): Field<T> => ({
  write: (value, to) => to.push(Buffer.from(JSON.stringify(value))),
  read(from) {
    const text = Buffer.from(bytes.read(from)).toString();
    try {
      return schema.parse(JSON.parse(text));
    } catch {
      throw new MalformedMessage(`invalid ${label}`);
    }
  },
});

/** A list schema that checks the length before it validates any item. */
export const boundedList = <T>(item: z.ZodType<T>, max: number): z.ZodType<T[]> =>
  z.custom<unknown[]>((list) => Array.isArray(list) && list.length <= max).pipe(z.array(item));

/** The fields that an increment adds to an op. */
const createIncrementFields = () => ({
  increment: z.int(),
  min: z.int().exactOptional(),
  max: z.int().exactOptional(),
  refuses: z.literal(true).exactOptional(),
});

/** The fields that a patch adds to an op. The size of the message limits the number of its changes. */
export const createPatchFields = () => ({
  patch: z.array(z.tuple([z.string(), z.string().nullable()])),
  maxBytes: z.int(),
  base: z.string().exactOptional(),
});

export const createLockModeSchema = (): z.ZodType<LockMode> => z.enum(['exclusive', 'shared']);

export function createResultRowsSchema(): z.ZodType<OpResultRow[]> {
  const text = z.string().exactOptional();
  const number = z.number().exactOptional();
  return boundedList(
    z.object({ found: z.boolean(), version: text, timestamp: text, sum: number, expiresAt: number }),
    MAX_LIST,
  );
}

export const createHeaderSchema = (): z.ZodType<TransactionHeader> =>
  z.object({
    id: z.string().max(MAX_KEY_BYTES),
    startedAt: z.number(),
    buckets: boundedList(z.custom<BucketName>(isStoredName), MAX_TRANSACTION_BUCKETS).refine(
      ({ length }) => length > 1,
    ),
  });

const createRejectionSchema = () =>
  z.object({
    code: z.enum(REJECTION_CODES),
    hint: z.string().exactOptional(),
    details: z.record(z.string(), z.unknown()).exactOptional(),
  });

export const createVerdictSchema = (): z.ZodType<TransactionVerdict> =>
  z.union([
    z.object({ rows: createResultRowsSchema() }),
    z.object({ failed: boundedList(z.int(), MAX_TRANSACTION_ITEMS) }),
    z.object({ invalid: z.string(), error: createRejectionSchema().exactOptional() }),
  ]);

export function createTransactionCommandSchema(): z.ZodType<TransactionCommand> {
  const id = z.string().max(MAX_KEY_BYTES);
  const key = id.min(1);
  const ms = z.number().min(0).max(Number.MAX_SAFE_INTEGER);
  const opFields = { key, expiresAt: ms.min(1).exactOptional(), ttlMs: ms.exactOptional() };
  const op = z.union([
    z.object({
      ...opFields,
      value: z.string().nullable(),
      tags: boundedList(id, MAX_TAGS).exactOptional(),
    }),
    z.object({ ...opFields, ...createIncrementFields() }),
    z.object({ key, ...createPatchFields() }),
  ]);
  const idempotency = z.object({ key: id, fingerprint: id }).exactOptional();
  const part = {
    checks: boundedList(z.object({ key, version: id.nullable() }), MAX_TRANSACTION_ITEMS),
    ops: boundedList(op, MAX_TRANSACTION_ITEMS),
    idempotency,
  };
  return z.discriminatedUnion('do', [
    z.object({ do: z.literal('commit'), ...part }),
    z.object({ do: z.literal('prepare'), header: createHeaderSchema(), transferMs: ms.optional(), ...part }),
    z.object({ do: z.literal('decide'), id, verdict: createVerdictSchema(), idempotency }),
    z.object({ do: z.literal('finish'), id, commit: z.boolean() }),
    z.object({ do: z.literal('forget'), id }),
    z.object({ do: z.literal('pause'), id, durationMs: ms.max(MAX_PREPARE_PAUSE_MS) }),
    z.object({ do: z.literal('resolve'), id, startedAt: z.number() }),
    z.object({ do: z.literal('seal'), dryRun: z.boolean() }),
    z.object({ do: z.literal('inquire'), id }),
  ]);
}

function createCommandSchema(): z.ZodType<LeaderCommand> {
  const shortString = z.string().max(MAX_KEY_BYTES);
  const ms = z.number().min(0).max(Number.MAX_SAFE_INTEGER);
  // The leader needs `ttlMs` only to compute the request fingerprint when the request has an idempotency key.
  const commonFields = {
    key: shortString.min(1),
    idempotencyKey: shortString.exactOptional(),
    ttlMs: ms.exactOptional(),
  };
  const expiresAt = ms.min(1).exactOptional();
  const ifVersion = shortString.nullable().exactOptional();
  const op = z.union([
    z.object({
      ...commonFields,
      value: z.string().nullable(),
      ifVersion,
      ifTag: shortString.exactOptional(),
      // The placeholder of a load has its lease beside the tags of the value.
      tags: boundedList(shortString, MAX_TAGS + 1).exactOptional(),
      expiresAt,
    }),
    z.object({ ...commonFields, ...createIncrementFields(), expiresAt }),
    z.object({ ...commonFields, ...createPatchFields(), ifVersion }),
    z.object({ ...commonFields, touch: z.literal(true), expiresAt, ifVersion }),
    z.object({
      ...commonFields,
      members: boundedList(shortString, MAX_LIST),
      areIn: z.boolean(),
      expiresAt,
    }),
  ]);
  const lock = { name: shortString, id: shortString };
  const mode = createLockModeSchema();
  const plain = z.discriminatedUnion('do', [
    z.object({ do: z.literal('write'), ops: boundedList(op, MAX_LIST), leaderOnlyAck: z.boolean() }),
    z.object({ do: z.literal('read'), keys: boundedList(shortString, MAX_LIST).exactOptional() }),
    z.object({
      do: z.literal('lock'),
      ...lock,
      mode,
      ttlMs: ms,
      waitMs: ms,
      waitedMs: ms,
      by: shortString,
      requestId: shortString.exactOptional(),
      caller: shortString.exactOptional(),
    }),
    z.object({ do: z.enum(['renew', 'unlock']), ...lock }),
    z.object({ do: z.literal('cancelWait'), name: shortString, requestId: shortString }),
    z.object({ do: z.literal('forceUnlock'), name: shortString }),
    z.object({ do: z.literal('locks') }),
    z.object({ do: z.literal('voters'), peers: boundedList(z.custom<PeerId>(isId), MAX_VOTERS) }),
  ]);
  return z.union([plain, z.lazy(createTransactionCommandSchema)]);
}

/** The result of a forwarded command, or its error. */
export type CommandResponse = CommandResult & { readonly error?: ErrorBody };

export function createResponseSchema(): z.ZodType<CommandResponse> {
  const text = z.string().exactOptional();
  const number = z.number().exactOptional();
  const lock = z.object({
    name: z.string(),
    mode: createLockModeSchema(),
    by: z.string(),
    fencingToken: number,
  });
  const details = z.record(z.string(), z.unknown()).exactOptional();
  // A leader with a later version may send a new error code, which must not close the link.
  const code = z.string().transform((sent) => ERROR_CODES.find((known) => known === sent) ?? 'INTERNAL');
  return z.object({
    rows: createResultRowsSchema().exactOptional(),
    held: z.object({ fencingToken: z.number(), ttlMs: z.number() }).exactOptional(),
    locks: boundedList(lock, MAX_LOCK_ROWS).exactOptional(),
    verdict: createVerdictSchema().exactOptional(),
    replayOf: text,
    decisions: boundedList(z.string(), MAX_LIST).exactOptional(),
    isPaused: z.boolean().exactOptional(),
    prepareIndex: number,
    isCommitted: z.boolean().exactOptional(),
    isPrepared: z.boolean().exactOptional(),
    error: z.object({ code, message: z.string(), hint: text, details }).exactOptional(),
  });
}

export const command = asJson('leader command', z.lazy(createCommandSchema));
export const commandResponse = asJson('command response', z.lazy(createResponseSchema));
