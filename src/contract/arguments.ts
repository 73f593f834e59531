import { RumeurError } from '../model/base/errors.js';
import type { WriteContext } from '../model/write-op.js';
import { contextFromText } from '../model/policies/context-text.js';
import { describe } from './json.js';
import { CHANGE_MEMBERS, MAX_LIST } from './schemas/arguments.js';
import { checkOption, LONGEST_TTL_MS } from './options.js';
import { quote } from './suggest.js';
import { checkKeyPart, type KeyLimits } from './values.js';

/** By how much a counter changes. @throws `ARGUMENT_INVALID` for anything but a safe integer */
export function checkStep(by: unknown): number {
  if (Number.isSafeInteger(by)) return by as number;
  const found = typeof by === 'number' ? String(by) : describe(by);
  throw new RumeurError('ARGUMENT_INVALID', `a counter changes by a whole number, not ${found}`, {
    hint: `whole numbers go up to ${Number.MAX_SAFE_INTEGER}`,
  });
}

/** How many rows are wanted at most. @throws `ARGUMENT_INVALID` */
export function checkCount(limit: unknown): void {
  if (Number.isSafeInteger(limit) && (limit as number) > 0) return;
  const found = typeof limit === 'number' ? String(limit) : describe(limit);
  throw new RumeurError('ARGUMENT_INVALID', `limit is a whole number from 1 on, not ${found}`);
}

/** @param limits as of `checkKey`. @throws `ARGUMENT_INVALID` for what is no string, `KEY_INVALID`, `KEY_TOO_LONG` */
export function checkMember(member: unknown, limits?: KeyLimits): asserts member is string {
  if (typeof member !== 'string') {
    throw new RumeurError('ARGUMENT_INVALID', `a member of a set is a string, not ${describe(member)}`);
  }
  checkKeyPart(member, 'the member', limits);
}

/** A member, or a list of up to 1,000, as a list. @throws `ARGUMENT_INVALID` and those of `checkMember` */
export function membersOf(given: unknown, limits?: KeyLimits): string[] {
  const list = typeof given === 'object' ? listOf(given, 'members') : [given];
  return list.map((member) => {
    checkMember(member, limits);
    return member;
  });
}

/**
 * What one `setMany` writes.
 * @param opOf checks a key and its value. @throws `ARGUMENT_INVALID` for what is no list of up to 1,000 pairs, and what `opOf` does
 */
export const pairOps = <T>(given: unknown, opOf: (key: unknown, value: unknown) => T): T[] =>
  opsOf(given, '[key, value] pairs', 'pair', (pair) => {
    if (Array.isArray(pair) && pair.length === 2) return () => opOf(pair[0], pair[1]);
    return `is ${Array.isArray(pair) ? `an array of ${pair.length}` : describe(pair)}, not [key, value]`;
  });

const refusal = (what: string): RumeurError => new RumeurError('ARGUMENT_INVALID', what);

/**
 * What one `batch` does.
 * @param opOf checks a key and its value, `undefined` where the key is to be deleted. @throws as `pairOps`
 */
export const changeOps = <T extends object>(
  given: unknown,
  opOf: (key: unknown, value: unknown) => T,
): (T & Pick<Terms, 'ifVersion' | 'ttlMs' | 'expiresAt' | 'tags'>)[] =>
  opsOf(given, 'changes', 'change', (change) => {
    const wanted = 'not { key, value } or { key, deleted: true }';
    if (typeof change !== 'object' || change === null) return `is ${describe(change)}, ${wanted}`;
    const { key, value, deleted, ...terms } = change as Record<string, unknown>;
    const unknown = Object.keys(change).find((name) => !CHANGE_MEMBERS.includes(name));
    if (unknown !== undefined) return `has a member ${quote(unknown)}, ${wanted}`;
    const isSound = value === undefined ? deleted === true : deleted === undefined || deleted === false;
    if (!isSound) return `has no value or two fates, ${wanted}`;
    return () => {
      for (const [name, term] of Object.entries(terms))
        if (term !== undefined) checkOption(['ifVersion', 'ttlMs', 'expiresAt', 'tags'], name, term, refusal);
      return { ...opOf(key, value), ...termsIn(terms) };
    };
  });

/**
 * @param what the list is of. @param one names its items in errors, with their place
 * @param read says how the op of an item is made, or what is wrong with the item
 */
function opsOf<T>(
  given: unknown,
  what: string,
  one: string,
  read: (item: unknown) => string | (() => T),
): T[] {
  return listOf(given, what).map((item, index) => {
    const opOf = read(item);
    if (typeof opOf === 'string')
      throw new RumeurError('ARGUMENT_INVALID', `${one} ${index} ${opOf}; nothing was written`);
    try {
      return opOf();
    } catch (thrown) {
      if (!(thrown instanceof RumeurError)) throw thrown;
      const { code, message, hint } = thrown;
      throw new RumeurError(code, `${one} ${index}: ${message}; nothing was written`, {
        ...(hint === undefined ? {} : { hint }),
        cause: thrown,
      });
    }
  });
}

/** What may be any iterable, of up to 1,000 items. @throws `ARGUMENT_INVALID` */
export function listOf(given: unknown, what: string): unknown[] {
  if (typeof given !== 'object' || given === null || !(Symbol.iterator in given))
    throw new RumeurError('ARGUMENT_INVALID', `expected a list of ${what}, not ${describe(given)}`);
  const list: unknown[] = [];
  for (const item of given as Iterable<unknown>) {
    if (list.length < MAX_LIST) list.push(item);
    else
      throw new RumeurError('ARGUMENT_INVALID', `at most ${MAX_LIST} ${what} at once`, {
        hint: 'write several lists',
      });
  }
  return list;
}

/** As callers may give it: `undefined` is as nothing. */
export type Given<T> = { readonly [K in keyof T]: T[K] | undefined };

/** What a write is asked for beside its value. */
export interface Terms {
  readonly context?: string;
  readonly ifVersion?: string | null;
  readonly ttlMs?: number;
  readonly expiresAt?: number;
  readonly idempotencyKey?: string;
  readonly tags?: readonly string[];
}

/** A commit that is made once: its first op has the id. */
export const withIdempotencyKey = <T extends object>(
  ops: readonly T[],
  idempotencyKey: string | undefined,
): readonly T[] =>
  idempotencyKey === undefined ? ops : ops.map((op, i) => (i === 0 ? { ...op, idempotencyKey } : op));

/**
 * What the writer has seen, how long it is for, and the condition of its write, where its options say so.
 * @throws `ARGUMENT_INVALID` for a context that is none of ours, and for what is no version
 */
export function termsIn(
  terms: Given<Terms>,
): { context?: WriteContext; ifVersion?: string | null } & Pick<
  Terms,
  'ttlMs' | 'expiresAt' | 'idempotencyKey' | 'tags'
> {
  const { context, ttlMs, expiresAt, idempotencyKey, tags } = terms;
  if ((context ?? ttlMs ?? expiresAt ?? idempotencyKey ?? tags) === undefined) return conditionIn(terms);
  return {
    ...(idempotencyKey === undefined ? {} : { idempotencyKey }),
    ...(tags === undefined ? {} : { tags }),
    ...(context === undefined ? {} : { context: contextFromText(context) }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...(expiresAt === undefined ? {} : { expiresAt }),
    ...conditionIn(terms),
  };
}

/**
 * Returns when a value expires, in milliseconds since 1970, or `undefined` for never.
 * @throws `ARGUMENT_INVALID` if both options are given, or if `expiresAt` is beyond the longest TTL
 */
export function resolveExpiry(
  { ttlMs, expiresAt }: Given<Pick<Terms, 'ttlMs' | 'expiresAt'>>,
  now: number,
): number | undefined {
  if (expiresAt === undefined) return ttlMs === undefined ? undefined : now + ttlMs;
  if (ttlMs !== undefined) throw refusal('give either a TTL or expiresAt, not both');
  if (expiresAt > now + LONGEST_TTL_MS) throw refusal('expiresAt must be at most ten years from now');
  return expiresAt;
}

/** Most writes have none: nothing is made for them. */
const NO_CONDITION = Object.freeze({});

function conditionIn({ ifVersion }: { readonly ifVersion?: unknown }): { ifVersion?: string | null } {
  if (ifVersion === undefined) return NO_CONDITION;
  if (ifVersion === null || (typeof ifVersion === 'string' && (ifVersion === '*' || isDot(ifVersion))))
    return { ifVersion };
  const found = typeof ifVersion === 'string' ? quote(ifVersion) : describe(ifVersion);
  throw new RumeurError(
    'ARGUMENT_INVALID',
    `ifVersion is the version of a write, null or "*", not ${found}`,
    {
      hint: 'each answer to a write or an entry has its version',
    },
  );
}

/** Whether it has the form of one: `origin.seq`. */
export const isDot = (text: string): boolean => /^[\w-]{21}\.\d{1,16}$/.test(text);
