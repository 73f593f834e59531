import { crc32 } from 'node:zlib';
import { RumeurError } from '../../model/base/errors.js';
import { type Dot, dotFromText, dotToText, isDotText } from '../../model/vector/dot.js';
import { type Stamp, stampFromText, stampToText } from '../../model/timestamp.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { decodeVector, encodeVector, readTableName, type WriterTable } from './vector-codec.js';

/** How far the reader of a bucket is: it is known as a peer is to another, by a version vector and a floor. */
export interface FeedCursor {
  /** What it has been told, and what that replaces. */
  readonly covered: VersionVector;
  /** Deletes that may be missing there: they were forgotten before it began. */
  readonly gcWatermark: VersionVector;
  /** What stood when it began with `start`: deletes among that are of values that it has never seen. */
  readonly former: VersionVector;
  /** Up to `MAX_SCANS`, the furthest first. */
  readonly scans?: readonly ScanProgress[];
}

/**
 * How far an unfinished scan has come. The reader has received every current entry that `vector` covers, up
 * to and including `last` in the order of the scan. This replaces one row for each writer that the scan has
 * met.
 */
export interface ScanProgress {
  readonly vector: VersionVector;
  readonly last: Dot & { readonly stamp: Stamp };
}

/** A cursor keeps two scans: the furthest one, and the latest one, which restarted at newer writes. */
export const MAX_SCANS = 2;

/** Maps each vector of a cursor to the writer table that it is encoded against. */
export type TablesOfVectors = WeakMap<VersionVector, WriterTable>;

/** What a feed is about. */
export interface FeedScope {
  readonly bucket: string;
  readonly prefix: string;
}

/** What comes from outside is bounded: more than any vector takes. */
const MAX_CURSOR_CHARACTERS = 2 ** 22;

/** A longer floor is omitted from a compact cursor. That can only expire the cursor earlier. */
const MAX_FLOOR_CHARACTERS = 120;

/**
 * A cursor as readers keep it: opaque, and valid at every peer. The text is
 * `bucket~check~covered~floor~former`, followed by `~vector~stamp~dot` for each scan. The check detects
 * accidents only. A forged cursor affects nothing but its own reader.
 * @param tables makes the cursor compact: vectors are named by their tables, and the floor is bounded
 */
export function cursorToText(scope: FeedScope, cursor: FeedCursor, tables?: TablesOfVectors): string {
  const { covered, former, scans = [] } = cursor;
  const encode = (vector: VersionVector): string => encodeVector(vector, tables?.get(vector));
  // Beyond what is covered there is next to nothing, once all is told.
  const gcWatermark = encode(cursor.gcWatermark.minus(covered).minus(former));
  const parts = [
    encode(covered),
    tables && gcWatermark.length > MAX_FLOOR_CHARACTERS ? '' : gcWatermark,
    encode(tables?.has(former) === true ? former : former.minus(covered)),
    ...scans.flatMap(({ vector, last }) => [encode(vector), stampToText(last.stamp), dotToText(last)]),
  ];
  const body = parts.join('~');
  return `${scope.bucket}~${computeChecksum(scope, body)}~${body}`;
}

/**
 * @param findTable resolves the name of a writer table
 * @param tables receives the table of each vector that has one
 * @returns `undefined` if the cursor names a writer table that `findTable` does not find
 * @throws `ARGUMENT_INVALID` for anything that `cursorToText` does not make for this scope
 */
export function cursorFromText(
  scope: FeedScope,
  text: string,
  findTable?: (name: string) => WriterTable | undefined,
  tables?: TablesOfVectors,
): FeedCursor | undefined {
  if (text.length > MAX_CURSOR_CHARACTERS) throw createInvalidCursorError('it is too long');
  const [bucket = '', check, ...parts] = text.split('~');
  if (check === undefined) throw createInvalidCursorError('no peer has made it');
  if (bucket !== scope.bucket)
    throw createInvalidCursorError(`it is one of the bucket ${JSON.stringify(bucket.slice(0, 64))}`);
  if (check !== computeChecksum(scope, parts.join('~')))
    throw createInvalidCursorError('it is cut or changed, or of another prefix');
  const decode = (i: number): VersionVector | undefined => {
    const name = readTableName(parts[i] ?? '');
    const table = name === undefined ? undefined : findTable?.(name);
    if (name !== undefined && !table) return undefined;
    const vector = decodeVector(parts[i] ?? '', table);
    if (!vector) throw createInvalidCursorError('no peer has made it');
    if (table) tables?.set(vector, table);
    return vector;
  };
  const [covered, gcWatermark, former] = [0, 1, 2].map(decode);
  if (!covered || !gcWatermark || !former) return undefined;
  const scans: ScanProgress[] = [];
  for (let i = 3; i < parts.length; i += 3) {
    const [stamp, dot = ''] = [stampFromText(parts[i + 1] ?? ''), parts[i + 2]];
    if (stamp === undefined || !isDotText(dot) || scans.length === MAX_SCANS)
      throw createInvalidCursorError('no peer has made it');
    const vector = decode(i);
    if (!vector) return undefined;
    scans.push({ vector, last: { ...dotFromText(dot), stamp } });
  }
  return { covered, gcWatermark, former, scans };
}

const computeChecksum = ({ prefix }: FeedScope, body: string): string =>
  crc32(`${prefix}~${body}`).toString(36);

const createInvalidCursorError = (what: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', `this is no cursor of this feed: ${what}`, {
    hint: 'give back the last cursor that came with a change, as it is, or "start", or "now"',
  });
