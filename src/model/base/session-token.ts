/**
 * Session tokens. A token names the recent writes that a session has made or read, as intervals of sequence
 * numbers for each stored bucket and writer id. See docs/internals/replication.md. Peers and clients share this
 * module, so it must not import engine code.
 *
 * The text is `3` (the format) and the cluster. Rows of the form `!bucket.writer.lo.hi-seconds` follow, with
 * numbers in base 36, and then `!` and a checksum. The checksum detects damage, not forgery. A forged token
 * grants nothing: it can only make its calls wait and then fail.
 * Only the first row of a writer has its id. Later rows have `~` and its index among the writers of the token.
 */
import { RumeurError } from './errors.ts';
import { fnv1a } from './hashes.ts';
import type { WriterId } from './ids.ts';
import { highest, type Intervals, isIntervals, union, within } from './intervals.ts';

/** The token of a session that has seen nothing. */
export const NEW_SESSION_TOKEN = 'new';
/** A row or a cause ends this long after its timestamp, in milliseconds. */
export const MAX_ROW_AGE_MS = 600_000;
/** The maximum length of a token that an application sees, in ASCII characters. */
export const MAX_TOKEN_LENGTH = 2000;
/** The maximum length of a token between a library client and a peer, and between peers. */
export const MAX_WIRE_TOKEN_LENGTH = 131_072;
/** A row keeps this many intervals, the newest ones. It has several only if a peer's vector has gaps. */
const MAX_ROW_INTERVALS = 16;
/** The room that a token needs for its header and its checksum. */
const FRAME_LENGTH = 30;
const RADIX = 36;
const SECOND_MS = 1_000;

/** Some writes of one writer in one stored bucket. */
export interface SessionRow {
  readonly bucket: string;
  /** The number of shards, if `bucket` is a shard. A client needs it to find the rows of a key. */
  readonly shards?: number | undefined;
  readonly writerId: WriterId;
  readonly seqs: Intervals;
  /** When the newest of these writes was made, in milliseconds since 1970. A token keeps whole seconds. */
  readonly time: number;
  /** Whether the session has made one of these writes, and not only read them. */
  readonly isWrite: boolean;
}

/** A parsed token. It is immutable. */
export interface Session {
  /** The hashes of the cluster's name and id. It is empty in a new session. */
  readonly cluster: string;
  /** Whether a token of the session has lacked room for a write. Only the first time is reported. */
  readonly hasDroppedWrites?: boolean | undefined;
  /** The rows, keyed by `bucket.writer`. No row is empty. */
  readonly rows: ReadonlyMap<string, SessionRow>;
}

type SessionHeader = Omit<Session, 'rows'>;

/** Captures the cluster, and the `-` that encodes `hasDroppedWrites`. */
const HEADER = /^3(\w{0,15})(-?)$/;

/**
 * Captures the parts of a row, such as `carts@k3x.7~16.V1StGXR8_Z5jdHi6B-myT.1.9-t2k0ab_`:
 *
 * 1. The stored bucket: a name that may end with `@id` or `@id.shard`.
 * 2. The number of shards, after a `~`. It is optional.
 * 3. The writer id, or its index.
 * 4. The bounds of the intervals.
 * 5. The time, after a `-`.
 * 6. The `_` that encodes `isWrite`.
 */
const ROW =
  // bucket name              bucket suffix                       shards          writer                bounds        time
  /^([a-z0-9][a-z0-9_-]{0,63}(?:@[a-z0-9]{1,20}(?:\.\d{1,3})?)?)(?:~(\d{1,3}))?\.(~\w{1,3}|[\w-]{21})\.([a-z0-9.]+)-([a-z0-9]{1,9})(_?)$/;

const NEW_SESSION: Session = { cluster: '', rows: new Map() };

/**
 * Whether a row or a cause still counts. A time far in the future is forged or comes from a wrong clock, and
 * must not block a session until then.
 */
export const isRecent = (time: number, now: number): boolean => Math.abs(now - time) < MAX_ROW_AGE_MS;

/** Returns the time of the newest row, or 0. A client uses it in place of its own clock, which may be wrong. */
export function findNewestTime(rows: Iterable<SessionRow>): number {
  let newest = 0;
  for (const { time } of rows) newest = Math.max(newest, time);
  return newest;
}

export const toRowKey = ({ bucket, writerId }: SessionRow): string => `${bucket}.${writerId}`;

/** Returns the 32-bit FNV-1a hash of a text, in base 36. */
export function hashText(text: string): string {
  const unsignedHash = fnv1a(text) >>> 0;
  return unsignedHash.toString(RADIX);
}

/** The `~` keeps the index of a writer from looking like the number of a shard. */
const formatIndex = (index: number): string => `~${index.toString(RADIX)}`;

/** @param indexes the writer ids of the earlier rows. The function adds a new one. */
function formatRow(row: SessionRow, indexes: Map<string, string>): string {
  const { bucket, shards, writerId } = row;
  const index = indexes.get(writerId);
  if (index === undefined) indexes.set(writerId, formatIndex(indexes.size));
  const writer = index ?? writerId;
  let text = shards ? `!${bucket}~${shards}.${writer}` : `!${bucket}.${writer}`;
  for (const bound of row.seqs) text += `.${bound.toString(RADIX)}`;
  const seconds = Math.floor(row.time / SECOND_MS);
  return `${text}-${seconds.toString(RADIX)}${row.isWrite ? '_' : ''}`;
}

/** Formats some rows of a session exactly. The result may have any length. */
export function formatSession(header: SessionHeader, rows: readonly SessionRow[]): string {
  if (rows.length === 0) return NEW_SESSION_TOKEN;
  const indexes = new Map<string, string>();
  let text = `3${header.cluster}${header.hasDroppedWrites ? '-' : ''}`;
  for (const row of rows) text += formatRow(row, indexes);
  return `${text}!${hashText(text)}`;
}

/** Orders the recent rows by what a token keeps longest: the writes and then the reads, each newest first. */
function rankRows(rows: readonly SessionRow[]): SessionRow[] {
  const now = findNewestTime(rows);
  // Of two rows with the same time, the later one in the list has changed last.
  const recent = rows.filter(({ time }) => isRecent(time, now)).reverse();
  return recent.sort((a, b) => Number(b.isWrite) - Number(a.isWrite) || b.time - a.time);
}

/**
 * Formats as many rows as fit. The oldest reads go first, and then the oldest writes.
 * @param onFirstDrop runs if a write does not fit, unless that has happened to the session before
 */
export function formatWithin(
  header: SessionHeader,
  rows: readonly SessionRow[],
  maxLength: number,
  onFirstDrop?: (warning: RumeurError) => void,
): string {
  const exact = formatSession(header, rows);
  if (exact.length <= maxLength) return exact;
  const indexes = new Map<string, string>();
  const kept: SessionRow[] = [];
  let length = FRAME_LENGTH;
  let dropsWrite = false;
  for (const row of rankRows(rows)) {
    length += formatRow(row, indexes).length;
    if (length > maxLength) {
      dropsWrite = row.isWrite;
      break;
    }
    kept.push(row);
  }
  if (dropsWrite && !header.hasDroppedWrites) onFirstDrop?.(createDropWarning());
  const hasDroppedWrites = dropsWrite || header.hasDroppedWrites;
  // A token lists its rows oldest first. The order changes only which row of a writer has the id.
  return formatSession({ cluster: header.cluster, hasDroppedWrites }, kept.reverse());
}

/** Returns the token of a whole session, for a cookie or a header. */
export const toToken = (session: Session, onFirstDrop?: (warning: RumeurError) => void): string =>
  formatWithin(session, [...session.rows.values()], MAX_TOKEN_LENGTH, onFirstDrop);

const createDropWarning = (): RumeurError =>
  new RumeurError(
    'LIMIT_REACHED',
    'a session token has no room for the oldest writes of its session, so a later read may miss them',
    { hint: 'write to fewer buckets and shards in one session, for example with a hash tag in the keys' },
  );

export const createInvalidSessionError = (problem: string): RumeurError =>
  new RumeurError('SESSION_INVALID', `the session token ${problem}`, {
    hint: 'pass the token unchanged to the cluster that issued it, or start a new session',
  });

/** Parses untrusted input. @throws `SESSION_INVALID` */
export function parseSession(token: unknown = NEW_SESSION_TOKEN): Session {
  if (token === NEW_SESSION_TOKEN) return NEW_SESSION;
  if (typeof token === 'string' && token.length <= MAX_WIRE_TOKEN_LENGTH) {
    const session = parseText(token);
    if (session) return session;
  }
  throw createInvalidSessionError('is damaged, or has a format that this version does not read');
}

function parseText(token: string): Session | undefined {
  const end = token.lastIndexOf('!');
  const text = token.slice(0, end);
  const checksum = token.slice(end + 1);
  if (checksum !== hashText(text)) return undefined;
  const [headerText = '', ...rowTexts] = text.split('!');
  const [, cluster, dropMark] = HEADER.exec(headerText) ?? [];
  if (cluster === undefined) return undefined;
  const rows = new Map<string, SessionRow>();
  const writerIds = new Map<string, WriterId>();
  for (const rowText of rowTexts) {
    const row = parseRow(rowText, writerIds);
    if (!row) return undefined;
    rows.set(toRowKey(row), row);
  }
  return { cluster, hasDroppedWrites: dropMark === '-', rows };
}

/** @param writerIds the writer ids of the earlier rows, by index. The function adds a new one. */
function parseRow(text: string, writerIds: Map<string, WriterId>): SessionRow | undefined {
  const match = ROW.exec(text);
  if (!match) return undefined;
  const [, bucket = '', shards, writer = '', bounds = '', seconds = '', writeMark] = match;
  const isIndex = writer.startsWith('~');
  const writerId = isIndex ? writerIds.get(writer) : (writer as WriterId);
  if (!writerId) return undefined;
  if (!isIndex) writerIds.set(formatIndex(writerIds.size), writerId);
  const seqs = bounds.split('.').map((bound) => parseInt(bound, RADIX));
  if (!isIntervals(seqs) || seqs.length > 2 * MAX_ROW_INTERVALS) return undefined;
  const time = parseInt(seconds, RADIX) * SECOND_MS;
  return { bucket, shards: Number(shards) || undefined, writerId, seqs, time, isWrite: writeMark === '_' };
}

/** Returns the newest intervals, as many as a row may have. */
export const limitIntervals = (seqs: Intervals): Intervals =>
  seqs.length > 2 * MAX_ROW_INTERVALS ? seqs.slice(-2 * MAX_ROW_INTERVALS) : seqs;

/** Whether `known` already states everything that `row` does. Both have the same bucket and writer. */
export function includesRow(known: SessionRow | undefined, row: SessionRow): boolean {
  if (!known) return false;
  if (row.isWrite && !known.isWrite) return false;
  return within(row.seqs, known.seqs);
}

/** Adds the writes of `row` to a row of the same bucket and writer. Returns `before` if nothing is new. */
export function mergeRow(before: SessionRow | undefined, row: SessionRow): SessionRow {
  if (!before) return row;
  if (includesRow(before, row)) return before;
  // The timestamps of one writer rise with its sequence numbers.
  const { time } = highest(row.seqs) > highest(before.seqs) ? row : before;
  const seqs = limitIntervals(union(before.seqs, row.seqs));
  return { ...row, seqs, time, isWrite: before.isWrite || row.isWrite };
}

/** Returns the session with more writes. */
export function addRows(session: Session, added: Iterable<SessionRow>): Session {
  const rows = new Map(session.rows);
  for (const row of added) {
    const key = toRowKey(row);
    rows.set(key, mergeRow(rows.get(key), row));
  }
  return { ...session, rows };
}
