import { Buffer } from 'node:buffer';
import * as z from 'zod';
import { ERROR_CODES, type ErrorBody } from '../data/base/errors.js';
import { isId, type PeerId } from '../data/base/ids.js';
import { isJson } from '../data/base/is-json.js';
import type { Deed, Verdict } from '../data/deed.js';
import { bytes, type Field } from './codec/fields.js';
import { MAX_KEY_BYTES, MAX_VOTERS } from './limits.js';
import { MalformedMessage } from './malformed.js';

/* What is forwarded to a leader, and what comes back, travels as JSON. The schemas are made when the first one comes. */

/** Ops in a transaction, and members in an op. */
const MOST_LISTED = 1000;

const asJson = <T>(what: string, schema: z.ZodType<T>): Field<T> => ({
  write: (value, to) => void to.push(Buffer.from(JSON.stringify(value))),
  read(from) {
    const text = Buffer.from(bytes.read(from)).toString();
    try {
      return schema.parse(JSON.parse(text));
    } catch {
      throw new MalformedMessage(`not ${what}`);
    }
  },
});

function deedSchema(): z.ZodType<Deed> {
  const word = z.string().max(MAX_KEY_BYTES);
  const ms = z.number().min(0).max(Number.MAX_SAFE_INTEGER);
  const about = { key: word.min(1), once: word.exactOptional() };
  const endsAt = ms.min(1).exactOptional();
  const op = z.union([
    z.object({
      ...about,
      value: z
        .string()
        .refine((text) => text.isWellFormed() && isJson(text))
        .nullable(),
      ifDot: word.nullable().exactOptional(),
      tags: z.array(word).max(16).exactOptional(),
      endsAt,
    }),
    z.object({ ...about, increment: z.int() }),
    z.object({ ...about, touch: z.literal(true), endsAt }),
    z.object({ ...about, members: z.array(word).max(MOST_LISTED), areIn: z.boolean() }),
  ]);
  const lock = { name: word, id: word };
  const mode = z.enum(['exclusive', 'shared']);
  return z.discriminatedUnion('do', [
    z.object({ do: z.literal('write'), ops: z.array(op).max(MOST_LISTED), isHasty: z.boolean() }),
    z.object({ do: z.literal('read') }),
    z.object({ do: z.literal('lock'), ...lock, mode, ttlMs: ms, waitMs: ms, waitedMs: ms, by: word }),
    z.object({ do: z.enum(['renew', 'unlock']), ...lock }),
    z.object({ do: z.literal('locks') }),
    z.object({ do: z.literal('voters'), peers: z.array(z.custom<PeerId>(isId)).max(MAX_VOTERS) }),
  ]);
}

/** A verdict, or why there is none. */
export type Ruling = Verdict & { readonly error?: ErrorBody };

function rulingSchema(): z.ZodType<Ruling> {
  const [text, number] = [z.string().exactOptional(), z.number().exactOptional()];
  const lock = z.object({
    name: z.string(),
    mode: z.enum(['exclusive', 'shared']),
    by: z.string(),
    token: number,
  });
  const about = z.record(z.string(), z.string().or(z.number()).nullable()).exactOptional();
  return z.object({
    rows: z.array(z.object({ found: z.boolean(), dot: text, stamp: text, sum: number })).exactOptional(),
    held: z.object({ token: z.number(), ttlMs: z.number() }).exactOptional(),
    locks: z.array(lock).exactOptional(),
    error: z.object({ code: z.enum(ERROR_CODES), message: z.string(), hint: text, about }).exactOptional(),
  });
}

export const deed = asJson('a deed', z.lazy(deedSchema));
export const ruling = asJson('a verdict', z.lazy(rulingSchema));
