import { Buffer } from 'node:buffer';
import { digest128, toHex, utf8 } from '../base/bytes.js';
import { RumeurError } from '../base/errors.js';
import { isId, type OriginId } from '../base/ids.js';
import { type Intervals, isIntervals } from '../vector/intervals.js';
import type { WriteContext } from '../write-op.js';
import { stampFromText, stampToText } from '../timestamp.js';
import { VersionVector } from '../vector/version-vector.js';
import { MAX_LISTED_SIBLINGS } from './read-context.js';

/** Room for `MAX_LISTED_SIBLINGS` dots with the longest sequence numbers. */
const MAX_CONTEXT_LENGTH = 2560;
const HASH = /^[0-9a-f]{32}$/;
const CHECK_DIGITS = 8;

/**
 * A context as clients carry it from a read to a write: opaque, of letters, digits, `-` and `_`, about 70
 * characters for one value. The checksum detects accidents only: `resolveContext` handles forgery.
 * @param context as `buildReadContext` returns it
 */
export function contextToText({ dots, stamp, hash }: WriteContext): string {
  // `stamp;origin:lo-hi,lo-hi;...;check`, or `stamp;hash;check`
  const body = `${stampToText(stamp)};${hash === undefined ? dots.toText() : `${hash};`}`;
  const check = toHex(digest128(utf8(body))).slice(0, CHECK_DIGITS);
  return Buffer.from(body + check).toString('base64url');
}

/** @throws `ARGUMENT_INVALID` for anything that `contextToText` does not make */
export function contextFromText(text: unknown): WriteContext {
  if (typeof text !== 'string') throw invalid('it is not a text');
  if (text.length > MAX_CONTEXT_LENGTH) throw invalid(`it has more than ${MAX_CONTEXT_LENGTH} characters`);
  const [stampText = '', ...rows] = Buffer.from(text, 'base64url').toString('latin1').split(';').slice(0, -1);
  const stamp = stampFromText(stampText);
  if (stamp === undefined) throw invalid('no peer has made it');
  const [hash = ''] = rows;
  const context: WriteContext = HASH.test(hash)
    ? { dots: new VersionVector(), stamp, hash }
    : { dots: new VersionVector(rows.map(readRow)), stamp };
  if (context.dots.intervalCount() > MAX_LISTED_SIBLINGS)
    throw invalid(`it has more than ${MAX_LISTED_SIBLINGS} intervals`);
  // There is one way to write a context: this finds what is cut, changed, twice or out of order.
  if (contextToText(context) !== text) throw invalid('it is cut or changed');
  return context;
}

function readRow(row: string): [OriginId, Intervals] {
  const [origin, ranges = ''] = row.split(':');
  const list = ranges.split(/[,-]/).map(Number);
  if (!isId(origin) || !isIntervals(list)) throw invalid('it is cut or changed');
  return [origin as OriginId, list];
}

const invalid = (what: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', `this is no context of a read: ${what}`, {
    hint: 'read the key with its siblings and give back the context of that answer as it is',
  });
