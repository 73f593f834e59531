import { crc32 } from 'node:zlib';
import { PARTIAL_MARK } from '../../contract/types/watch-and-topic-events.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { type Dot, dotFromText, dotToText, isDotText } from '../../model/vector/dot.ts';
import { type Stamp, stampFromText, stampToText } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { decodeVector, encodeVector, readTableName, type WriterTable } from './vector-codec.ts';
import { toUserName } from '../../model/placement/stored-names.ts';

/**
 * The position of a feed reader. Like the replication state of a peer, it consists of a version vector and a
 * GC watermark.
 */
export interface FeedCursor {
  /**
   * The versions that the reader no longer needs: the writes that it has received, and all older writes that
   * they replaced.
   */
  readonly covered: VersionVector;
  /**
   * The versions of the deletes whose tombstones were garbage-collected before the reader started. These
   * versions may be missing from `covered`.
   */
  readonly gcWatermark: VersionVector;
  /**
   * The bucket's version vector at the time when the reader started, if the reader started with `since:
   * 'start'`. The feed does not report deletes whose versions are in this vector, because the reader never
   * saw the deleted values.
   */
  readonly initial: VersionVector;
  /** The unfinished scans, at most `MAX_SCANS`. The scan that got furthest comes first. */
  readonly scans?: readonly ScanProgress[];
  readonly expiry: ExpiryPosition;
  readonly reader: ReaderKind;
  /** Present in a partial cursor. */
  readonly open?: OpenBatchPosition | undefined;
}

/** The atomic batches of which a reader has received only a part. See `open-batches.ts`. */
export interface OpenBatchPosition {
  /** The timestamp of the oldest batch. */
  readonly oldest: Stamp;
  /** Includes a write of each batch that had not reached the peer. */
  readonly awaited: VersionVector;
}

/**
 * A `watch` receives every value once it has caught up. A durable `consumer` receives only flushed writes, and
 * the time limit of its hold counts from `caughtUpAt`, in milliseconds since 1970.
 */
export type ReaderKind =
  { readonly kind: 'feed' | 'watch' } | { readonly kind: 'consumer'; readonly caughtUpAt: number };

/** The expiries that a reader has received. Times are in milliseconds since 1970. */
export interface ExpiryPosition {
  /** The feed has reported every expiry up to this time. */
  readonly upTo: number;
  /** An unfinished scan for the expiries up to `upTo`. */
  readonly scan?: { readonly upTo: number; readonly next: Dot };
}

/**
 * The progress of an unfinished scan. The scan visits the current entries whose versions are in `vector`. The
 * reader has received every such entry from the start of the scan up to and including `last`. Storing
 * `vector` and `last` takes less space than storing a position for each writer.
 */
export interface ScanProgress {
  readonly vector: VersionVector;
  readonly last: Dot & { readonly stamp: Stamp };
}

/**
 * The maximum number of unfinished scans in a cursor. A scan starts over when newer writes arrive, so the
 * cursor records two scans: the one that progressed furthest, and the most recent one.
 */
export const MAX_SCANS = 2;

/** For each version vector in a cursor, the writer table (base vector) against which it is encoded. */
export type TablesByVector = WeakMap<VersionVector, WriterTable>;

/** The keys whose changes a feed reports. */
export interface FeedScope {
  readonly bucket: string;
  readonly prefix: string;
}

/** The length limit for a cursor from a client. No valid cursor is this long. */
const MAX_CURSOR_CHARACTERS = 2 ** 22;
/** A cursor has three vectors, and then a vector, a timestamp and a dot for each scan. */
const FIRST_SCAN_PART = 3;
const PARTS_PER_SCAN = 3;
/** No bucket name is longer. */
const MAX_QUOTED_LENGTH = 64;

/**
 * A compact cursor omits its GC watermark if the encoded watermark has more characters than this. Omitting
 * the watermark is safe, because the only effect is that the cursor may expire earlier.
 */
const MAX_WATERMARK_CHARACTERS = 120;

/**
 * Encodes a cursor as opaque text that is valid on every peer. The format is
 * `bucket~checksum~covered~gcWatermark~initial`, followed by `~vector~stamp~dot` for each scan, and by one
 * part for the expiries and the kind of reader. A partial cursor ends with `~stamp~vector~p`.
 * The checksum detects only accidental changes. That is enough, because a
 * forged cursor affects only the client that sent it.
 * @param tables if given, the cursor is compact: each vector is encoded as a diff against its writer table,
 *   and a long watermark is omitted
 */
export function cursorToText(scope: FeedScope, cursor: FeedCursor, tables?: TablesByVector): string {
  const { covered, initial, scans = [], open } = cursor;
  const encode = (vector: VersionVector): string => encodeVector(vector, tables?.get(vector));
  // The GC watermark is a set of versions. Encode only the versions that are in neither `covered` nor
  // `initial`. For an up-to-date reader, few such versions remain.
  const gcWatermark = encode(cursor.gcWatermark.minus(covered).minus(initial));
  const omitsWatermark = tables !== undefined && gcWatermark.length > MAX_WATERMARK_CHARACTERS;
  const watermarkPart = omitsWatermark ? '' : gcWatermark;
  // A vector with a writer table is already short, and subtracting from it would lose that table.
  const shortInitial = tables?.has(initial) ? initial : initial.minus(covered);
  const parts = [encode(covered), watermarkPart, encode(shortInitial)];
  for (const { vector, last } of scans) parts.push(encode(vector), stampToText(last.stamp), dotToText(last));
  parts.push(formatLastPart(cursor));
  if (open) parts.push(stampToText(open.oldest), encodeVector(open.awaited), PARTIAL_MARK);
  const body = parts.join('~');
  return `${toCursorBucket(scope.bucket)}~${computeChecksum(scope, body)}~${body}`;
}

/**
 * Decodes a cursor.
 * @param findTable looks up a writer table by name
 * @param tables an output parameter, filled with the writer table of each decoded vector
 * @returns `undefined` if the cursor refers to a writer table that `findTable` cannot find
 * @throws `ARGUMENT_INVALID` for any text that `cursorToText` would not produce for this scope;
 *   `CURSOR_EXPIRED` if the bucket was deleted and created again
 */
export function cursorFromText(
  scope: FeedScope,
  text: string,
  findTable?: (name: string) => WriterTable | undefined,
  tables?: TablesByVector,
): FeedCursor | undefined {
  if (text.length > MAX_CURSOR_CHARACTERS) throw createInvalidCursorError('it is too long');
  const [bucket = '', checksum, ...parts] = text.split('~');
  if (checksum === undefined) throw createInvalidCursorError('it is malformed');
  checkCursorBucket(bucket, scope.bucket);
  if (checksum !== computeChecksum(scope, parts.join('~'))) {
    throw createInvalidCursorError('it is truncated or modified, or belongs to another prefix');
  }
  const open = takeOpenBatches(parts);
  const lastPart = parseLastPart(parts.pop() ?? '');
  const decode = (i: number): VersionVector | undefined => {
    const part = parts[i] ?? '';
    const tableName = readTableName(part);
    const table = tableName === undefined ? undefined : findTable?.(tableName);
    if (tableName !== undefined && !table) return undefined;
    const vector = decodeVector(part, table);
    if (!vector) throw createInvalidCursorError('it is malformed');
    if (table) tables?.set(vector, table);
    return vector;
  };
  const covered = decode(0);
  const gcWatermark = decode(1);
  const initial = decode(2);
  if (!covered || !gcWatermark || !initial) return undefined;
  const scans: ScanProgress[] = [];
  for (let i = FIRST_SCAN_PART; i < parts.length; i += PARTS_PER_SCAN) {
    if (scans.length === MAX_SCANS) throw createInvalidCursorError('it is malformed');
    const stamp = stampFromText(parts[i + 1] ?? '');
    const dot = parts[i + 2] ?? '';
    if (stamp === undefined || !isDotText(dot)) throw createInvalidCursorError('it is malformed');
    const vector = decode(i);
    if (!vector) return undefined;
    scans.push({ vector, last: { ...dotFromText(dot), stamp } });
  }
  const cursor = { covered, gcWatermark, initial, scans, ...lastPart };
  return open ? { ...cursor, open } : cursor;
}

/** Removes and decodes the parts that only a partial cursor has. */
function takeOpenBatches(parts: string[]): OpenBatchPosition | undefined {
  if (parts.at(-1) !== PARTIAL_MARK) return undefined;
  parts.pop();
  const awaited = decodeVector(parts.pop() ?? '');
  const oldest = stampFromText(parts.pop() ?? '');
  if (!awaited || oldest === undefined) throw createInvalidCursorError('it is malformed');
  return { oldest, awaited };
}

function formatLastPart({ expiry, reader }: FeedCursor): string {
  const { upTo, scan } = expiry;
  let text = `e${upTo}`;
  if (reader.kind === 'watch') text += 'w';
  if (reader.kind === 'consumer') text += `c${reader.caughtUpAt}`;
  if (scan) text += `s${scan.upTo}.${dotToText(scan.next)}`;
  return text;
}

const TIME = String.raw`\d{1,15}`;
const EXPIRY_FIELD = `e(?<upTo>${TIME})`;
const READER_FIELD = `(?<watch>w)|c(?<caughtUpAt>${TIME})`;
const SCAN_FIELD = String.raw`s(?<scanUpTo>${TIME})\.(?<next>.+)`;
/** Matches the result of `formatLastPart`. The reader and the scan are optional. */
const LAST_PART = new RegExp(`^${EXPIRY_FIELD}(?:${READER_FIELD})?(?:${SCAN_FIELD})?$`);

function parseLastPart(text: string): Pick<FeedCursor, 'expiry' | 'reader'> {
  const { upTo, watch, caughtUpAt, scanUpTo, next } = LAST_PART.exec(text)?.groups ?? {};
  if (upTo === undefined) throw createInvalidCursorError('it is malformed');
  let reader: ReaderKind = { kind: watch === undefined ? 'feed' : 'watch' };
  if (caughtUpAt !== undefined) reader = { kind: 'consumer', caughtUpAt: Number(caughtUpAt) };
  if (next === undefined) return { reader, expiry: { upTo: Number(upTo) } };
  if (!isDotText(next)) throw createInvalidCursorError('it is malformed');
  const scan = { upTo: Number(scanUpTo), next: dotFromText(next) };
  return { reader, expiry: { upTo: Number(upTo), scan } };
}

/** A cursor needs no escaping in a URL, and `@` would need it. */
export const toCursorBucket = (bucket: string): string => bucket.replace('@', '!');

/** Checks the bucket that a cursor names. @throws `ARGUMENT_INVALID`, `CURSOR_EXPIRED` */
export function checkCursorBucket(cursorBucket: string, expected: string): void {
  const name = toUserName(cursorBucket.replace('!', '@'));
  if (name !== toUserName(expected)) {
    const quoted = JSON.stringify(name.slice(0, MAX_QUOTED_LENGTH));
    throw createInvalidCursorError(`it belongs to the bucket ${quoted}`);
  }
  if (cursorBucket !== toCursorBucket(expected)) {
    throw createCursorExpiredError('otherBucket', 'it belongs to another bucket with this name');
  }
}

const computeChecksum = ({ prefix }: FeedScope, body: string): string =>
  crc32(`${prefix}~${body}`).toString(36);

export const createInvalidCursorError = (reason: string): RumeurError =>
  invalidArgument(
    `invalid cursor for this feed: ${reason}`,
    'pass "start", "now", or the last cursor exactly as you received it',
  );

export const createCursorExpiredError = (
  reason: 'collected' | 'behind' | 'rollback' | 'otherBucket',
  problem: string,
): RumeurError =>
  new RumeurError('CURSOR_EXPIRED', `the feed cannot resume from this cursor: ${problem}`, {
    details: { reason },
    hint: 'discard the data read so far, then restart with the "since" option set to "start"',
  });

export const createPeerBehindError = (): RumeurError =>
  createCursorExpiredError('behind', 'this peer lacks some of the writes that precede the cursor');
