/*
 * The causal context that a client receives when it reads siblings, and sends back with its next write.
 *
 * The context is untrusted input. The peer uses it only to select among the entries that it already stores
 * for the key. The context and timestamp of the new write are built from those entries. Nothing is copied
 * from the client's context.
 */
import { Buffer } from 'node:buffer';
import { digest128, toHex, utf8 } from '../base/bytes.ts';
import { invalidArgument, RumeurError } from '../base/errors.ts';
import { type Cell, findByDot } from '../cell.ts';
import { dotToText } from '../vector/dot.ts';
import type { WriteContext } from '../write-op.ts';
import { type Stamp, STAMP_ZERO, stampFromText, stampToText } from '../timestamp.ts';
import { VersionVector } from '../vector/version-vector.ts';
import { isId, type WriterId } from '../base/ids.ts';
import { type Intervals, isIntervals, pairs } from '../base/intervals.ts';

/**
 * A client's causal context lists the versions of at most this many siblings. If the key has more siblings,
 * the context contains a hash of their versions instead.
 */
export const MAX_LISTED_SIBLINGS = 32;

export function greatestStamp(cell: Cell): Stamp {
  let greatest = STAMP_ZERO;
  for (const { stamp } of cell) {
    if (stamp > greatest) greatest = stamp;
  }
  return greatest;
}

/**
 * Builds a context that identifies the current entries of a key. Its size does not depend on the key's
 * history.
 */
export function buildReadContext(cell: Cell): WriteContext {
  const dots = new VersionVector();
  const stamp = greatestStamp(cell);
  if (cell.length > MAX_LISTED_SIBLINGS) return { dots, stamp, hash: hashDots(cell) };
  for (const { writerId, seq } of cell) dots.add(writerId, seq, seq);
  return { dots, stamp };
}

const hashDots = (cell: Cell): string => hashToHex(cell.map(dotToText).join());

function hashToHex(text: string): string {
  const digest = digest128(utf8(text));
  return toHex(digest);
}

/** The entries of `cell` that the context refers to. Does not validate the context. */
export function selectEntries(cell: Cell, { dots, stamp, hash }: WriteContext): Cell {
  if (hash === undefined) return cell.filter((entry) => dots.covers(entry));
  // A hashed context lists no versions. It refers to all entries up to its timestamp.
  return cell.filter((entry) => entry.stamp <= stamp);
}

/** Whether this peer has received every write that the context refers to. */
export function hasReceived(context: WriteContext, cell: Cell, vector: VersionVector): boolean {
  if (context.hash !== undefined) return hashDots(selectEntries(cell, context)) === context.hash;
  // Also search the key's stored entries (`cell`), because a local write can be stored before it appears in
  // the version vector. The replica updates the vector only after it has finished handling the current event.
  const uncovered = context.dots.minus(vector);
  for (const [writerId, set] of uncovered.entries()) {
    for (const [lo, hi] of pairs(set)) {
      for (let seq = lo; seq <= hi; seq++) {
        if (!findByDot(cell, { writerId, seq })) return false;
      }
    }
  }
  return true;
}

/**
 * Validates a client's causal context, and returns the entries that the client's write replaces.
 * @throws RumeurError `CATCHING_UP` if the context refers to a write that this peer has not received,
 *   `PRECONDITION_FAILED` if the context's hash does not match the siblings, `ARGUMENT_INVALID` if the
 *   context's timestamp is forged
 */
export function resolveContext(key: string, context: WriteContext, cell: Cell, vector: VersionVector): Cell {
  if (!hasReceived(context, cell, vector)) {
    const hint = 'read the key with its siblings at this peer, and write with that context';
    if (context.hash !== undefined) {
      throw new RumeurError(
        'PRECONDITION_FAILED',
        `the concurrent values of '${key}' have changed since you read them`,
        { hint },
      );
    }
    const message = `the context refers to writes of '${key}' that this peer has not received`;
    throw new RumeurError('CATCHING_UP', message, { hint: `try again later, or ${hint}` });
  }
  const selected = selectEntries(cell, context);
  // The context's timestamp can be checked only if all the writes that the context refers to are still
  // stored. Skipping the check in the other cases is safe, because the new write never uses the client's
  // timestamp.
  const areAllStored = selected.length >= context.dots.count();
  if (areAllStored && context.stamp > greatestStamp(selected)) {
    throw invalidArgument(
      'the timestamp of the context is later than the timestamps of the writes that it refers to',
      'send the context unchanged, as the read returned it',
    );
  }
  return selected;
}

/**
 * The maximum length of an encoded context. It is enough for `MAX_LISTED_SIBLINGS` versions with the largest
 * possible sequence numbers.
 */
const MAX_CONTEXT_LENGTH = 2560;
const HASH = /^[0-9a-f]{32}$/;
const CHECK_DIGITS = 8;

/**
 * Encodes a context as opaque base64url text for clients, about 70 characters for a single value. The text
 * includes a checksum, which detects only accidental changes. `resolveContext` protects against forgery.
 * @param context a result of `buildReadContext`
 */
export function contextToText({ dots, stamp, hash }: WriteContext): string {
  // `stamp;writer id:lo-hi,lo-hi;...;check`, or `stamp;hash;check`
  const versions = hash === undefined ? dots.toText() : `${hash};`;
  const body = `${stampToText(stamp)};${versions}`;
  const check = hashToHex(body).slice(0, CHECK_DIGITS);
  return Buffer.from(body + check).toString('base64url');
}

/** @throws RumeurError `ARGUMENT_INVALID` unless `text` is a result of `contextToText` */
export function contextFromText(text: unknown): WriteContext {
  if (typeof text !== 'string') throw createContextError('it is not a string');
  if (text.length > MAX_CONTEXT_LENGTH) {
    throw createContextError(`it has more than ${MAX_CONTEXT_LENGTH} characters`);
  }
  const decoded = Buffer.from(text, 'base64url').toString('latin1');
  const fieldsWithoutCheck = decoded.split(';').slice(0, -1);
  const [stampText = '', ...rows] = fieldsWithoutCheck;
  const stamp = stampFromText(stampText);
  if (stamp === undefined) throw createContextError('it was not issued by a peer');
  const [hash = ''] = rows;
  const context: WriteContext = HASH.test(hash)
    ? { dots: new VersionVector(), stamp, hash }
    : { dots: new VersionVector(rows.map(readRow)), stamp };
  if (context.dots.intervalCount() > MAX_LISTED_SIBLINGS) {
    throw createContextError(`it has more than ${MAX_LISTED_SIBLINGS} intervals`);
  }
  // Each context has exactly one valid encoding. Encode the context again and compare the texts, to detect
  // rows that are truncated, modified, duplicated or out of order.
  if (contextToText(context) !== text) throw createContextError('it is truncated or modified');
  return context;
}

function readRow(row: string): [WriterId, Intervals] {
  const [writerId, ranges = ''] = row.split(':');
  const list = ranges.split(/[,-]/).map(Number);
  if (!isId(writerId) || !isIntervals(list)) throw createContextError('it is truncated or modified');
  return [writerId as WriterId, list];
}

const createContextError = (problem: string): RumeurError =>
  invalidArgument(
    `invalid causal context: ${problem}`,
    'read the key with siblings() or get --siblings, and send the returned context unchanged',
  );
