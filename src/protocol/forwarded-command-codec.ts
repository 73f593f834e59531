import { Buffer } from 'node:buffer';
import * as z from 'zod';
import { ERROR_CODES, type ErrorBody } from '../model/base/errors.js';
import { isId, type PeerId, MAX_KEY_BYTES } from '../model/base/ids.js';
import { isJson } from '../model/base/is-json.js';
import type {
  OpResultRow,
  LeaderCommand,
  LockMode,
  CommandResult,
} from '../model/consensus/leader-command-types.js';
import { bytes, type Field, MalformedMessage } from './codec/fields.js';
import { MAX_LOCK_ROWS, MAX_VOTERS } from './limits.js';

/* Commands for a leader and their responses are sent as JSON. The schemas are built on first use. */

/** The maximum number of ops in a transaction, and the maximum number of members in one op. */
const MAX_LIST_LENGTH = 1000;

const asJson = <T>(label: string, schema: z.ZodType<T>): Field<T> => ({
  write: (value, to) => void to.push(Buffer.from(JSON.stringify(value))),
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

export const createLockModeSchema = (): z.ZodType<LockMode> => z.enum(['exclusive', 'shared']);

export function createResultRowsSchema(): z.ZodType<OpResultRow[]> {
  const text = z.string().exactOptional();
  return boundedList(
    z.object({ found: z.boolean(), version: text, timestamp: text, sum: z.number().exactOptional() }),
    MAX_LIST_LENGTH,
  );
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
  const op = z.union([
    z.object({
      ...commonFields,
      value: z
        .string()
        .refine((text) => text.isWellFormed() && isJson(text))
        .nullable(),
      ifVersion: shortString.nullable().exactOptional(),
      ifTag: shortString.exactOptional(),
      tags: boundedList(shortString, 16).exactOptional(),
      expiresAt,
    }),
    z.object({ ...commonFields, increment: z.int(), expiresAt }),
    z.object({ ...commonFields, touch: z.literal(true), expiresAt }),
    z.object({ ...commonFields, members: boundedList(shortString, MAX_LIST_LENGTH), areIn: z.boolean() }),
  ]);
  const lock = { name: shortString, id: shortString };
  const mode = createLockModeSchema();
  return z.discriminatedUnion('do', [
    z.object({ do: z.literal('write'), ops: boundedList(op, MAX_LIST_LENGTH), leaderOnlyAck: z.boolean() }),
    z.object({ do: z.literal('read') }),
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
}

/** The result of a forwarded command, or its error. */
export type CommandResponse = CommandResult & { readonly error?: ErrorBody };

function createResponseSchema(): z.ZodType<CommandResponse> {
  const [text, number] = [z.string().exactOptional(), z.number().exactOptional()];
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
    error: z.object({ code, message: z.string(), hint: text, details }).exactOptional(),
  });
}

export const command = asJson('leader command', z.lazy(createCommandSchema));
export const commandResponse = asJson('command response', z.lazy(createResponseSchema));
