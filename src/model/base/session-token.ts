/**
 * Session tokens. A token names the writes that a session has made or read, as intervals of sequence numbers
 * for each bucket and writer id (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data",
 * 1994). Peers and clients share this module, so it must not import engine code.
 *
 * The text is `2` (the format) and the cluster. Rows of the form
 * `!bucket.writer.lo.hi-stamp` follow, with numbers in base 36, and then `!` and a checksum. The checksum detects
 * damage, not forgery. A forged token grants nothing: it can only make its calls wait and then fail.
 * Only the first row of a writer has its id. Later rows have `~` and its index among the writers of the token.
 *
 * A *coarse* row replaces rows that do not fit. Its bucket ends with `*`, and in place of a writer id it has
 * the short ids of its *witnesses*. It covers everything that those writers had written there when the row was
 * made. Its interval is only an id for that moment.
 *
 * A *pruned* row is a coarse row whose witnesses follow a `~`. They are peers, each of which had reported the
 * replaced writes by the time at which the interval ends.
 */
import { RumeurError } from './errors.js';
import { fnv1a } from './hashes.js';
import type { WriterId } from './ids.js';
import { type Intervals, isIntervals, NO_INTERVALS, subtract, union } from './intervals.js';

/** The token of a session that has seen nothing. */
export const NEW_SESSION_TOKEN = 'new';
/** The maximum length of a token in a cookie or an HTTP header, in ASCII characters. */
export const MAX_TOKEN_LENGTH = 2000;
/** The room for rows in such a token. The rest is for the header and the checksum. */
export const MAX_ROWS_LENGTH = 1970;
/** Ends a timestamp that comes from the clock of the issuing peer, and not from a write of the row. */
export const ESTIMATE_MARK = '_';
/** The maximum length of the token of a call that uses many shards at once. */
export const MAX_WIRE_TOKEN_LENGTH = 131_072;

/** The bucket of the coarsest rows. */
export const ALL_BUCKETS = '*';
/** A witness that represents every known peer. Only barriers use it, never a shortened token. */
export const ALL_WRITERS = '_____' as WriterId;
export const PRUNED_MARK = '~';
/** A short id has 30 random bits. `ROW` and `listWitnesses` repeat this number. */
const SHORT_ID_LENGTH = 5;
/** Only a text of this length gets an index. A short token could otherwise repeat a long list of witnesses. */
const WRITER_ID_LENGTH = 21;

/** Some writes of one writer in one bucket. */
export interface SessionRow {
  readonly bucket: string;
  /** The number of shards, if `bucket` is a shard. A client needs it to find the rows of a key. */
  readonly shards?: number | undefined;
  readonly writerId: WriterId;
  readonly seqs: Intervals;
  /**
   * Any later write of the row is superseded by a write in another row. These texts sort in time order.
   * A pruned row has none.
   */
  readonly stamp?: string | undefined;
}

/** A parsed token. It is immutable. */
export interface Session {
  /** The hashes of the cluster's name and id. It is empty in a new session. */
  readonly cluster: string;
  /** The rows, keyed by `bucket.writer`. No row is empty. */
  readonly rows: ReadonlyMap<string, SessionRow>;
}

type RowId = Pick<SessionRow, 'bucket' | 'writerId'>;

type SessionHeader = Omit<Session, 'rows'>;

/**
 * Captures the parts of `bucket~shards.writer.bounds-stamp`, such as `carts@k3x.7~16.V1StGXR8_Z5jdHi6B-myT.1.9`:
 *
 * 1. The bucket: `*`, or a name that may end with `@*`, `@id` or `@id.shard`.
 * 2. The number of shards, after a `~`. It is optional.
 * 3. The writer id, its index, or the witnesses of a coarse or pruned row.
 * 4. The bounds of the intervals.
 * 5. The timestamp, which starts with `-` and may end with `ESTIMATE_MARK`. It is optional.
 */
const ROW =
  // bucket name                 bucket suffix                            shards          writer                     bounds  stamp
  /^(\*|[a-z0-9][a-z0-9_-]{0,63}(?:@\*|@[a-z0-9]{1,20}(?:\.\d{1,3})?)?)(?:~(\d{1,3}))?\.(~\w{1,3}|~?[\w-]{5,2000})\.([\w.]+)(-\w{12}_?)?$/;

const NEW_SESSION: Session = { cluster: '', rows: new Map() };

export const isCoarse = ({ bucket }: SessionRow): boolean => bucket.endsWith('*');

export const isPruned = ({ writerId }: SessionRow): boolean => writerId.startsWith(PRUNED_MARK);

export const toShortId = (id: string): string => id.slice(0, SHORT_ID_LENGTH);

/** Returns the short ids of the writers or peers that can confirm a row. */
export const listWitnesses = (row: SessionRow): string[] =>
  isCoarse(row) ? (row.writerId.match(/[\w-]{5}/g) as string[]) : [toShortId(row.writerId)];

export const createCoarseRow = (bucket: string, witnesses: string[], seqs: Intervals): SessionRow => ({
  bucket,
  writerId: [...new Set(witnesses)].join('') as WriterId,
  seqs,
});

/** Whether a row names writes of a stored bucket. */
export function coversBucket(row: SessionRow, stored: string): boolean {
  if (!isCoarse(row)) return row.bucket === stored;
  // `*` covers every bucket, and `name@*` covers every stored name of one bucket.
  const prefix = row.bucket.slice(0, -1);
  // The added `@` lets a stored name without an id match `name@` too.
  return `${stored}@`.startsWith(prefix);
}

export const toRowKey = ({ bucket, writerId }: RowId): string => `${bucket}.${writerId}`;

/** Returns the 32-bit FNV-1a hash of a text, in base 36. */
export function hashText(text: string): string {
  const unsignedHash = fnv1a(text) >>> 0;
  return unsignedHash.toString(36);
}

/** The `~` keeps the index of a writer from looking like the number of a shard. */
const formatIndex = (index: number): string => `~${index.toString(36)}`;

/** @param indexes the writer ids of the earlier rows. The function adds a new one. */
export function formatRow(
  { bucket, shards, writerId, seqs, stamp = '' }: SessionRow,
  indexes: Map<string, string>,
): string {
  const writer = indexes.get(writerId) ?? writerId;
  if (writer.length === WRITER_ID_LENGTH) indexes.set(writer, formatIndex(indexes.size));
  let text = shards ? `!${bucket}~${shards}.${writer}` : `!${bucket}.${writer}`;
  for (const bound of seqs) text += `.${bound.toString(36)}`;
  return text + stamp;
}

/** Formats some rows of a session exactly. The result may have any length. */
export function formatSession({ cluster }: SessionHeader, rows: readonly SessionRow[]): string {
  if (rows.length === 0) return NEW_SESSION_TOKEN;
  const indexes = new Map<string, string>();
  let text = `2${cluster}`;
  for (const row of rows) text += formatRow(row, indexes);
  return `${text}!${hashText(text)}`;
}

type ShorteningStep = (row: SessionRow) => SessionRow;

/** With an estimated timestamp, a coarse row could depend on a later holder of its writer id. */
const skipEstimates =
  (shorten: ShorteningStep): ShorteningStep =>
  (row) =>
    row.stamp?.endsWith(ESTIMATE_MARK) ? row : shorten(row);

/** Formats some rows of a session, and makes them coarse if the token would be longer than `maxLength`. */
export function formatWithin(header: SessionHeader, rows: readonly SessionRow[], maxLength: number): string {
  let token = formatSession(header, rows);
  if (token.length <= maxLength) return token;
  // The interval of a coarse row is only an id. Intervals start at 1.
  const id = (fnv1a(token) >>> 0) + 1;
  const seqs = [id, id];
  const writers = rows.filter((row) => !isPruned(row)).flatMap(listWitnesses);
  const coarsest = createCoarseRow(ALL_BUCKETS, writers, seqs);
  const steps: ShorteningStep[] = [
    // `name@id.shard` becomes `name@*` first, so that an unreachable writer delays only its own buckets.
    (row) => (row.shards ? createCoarseRow(row.bucket.replace(/@.*/, '@*'), listWitnesses(row), seqs) : row),
    // With one row for each writer, each keeps its own timestamp.
    (row) => createCoarseRow(ALL_BUCKETS, listWitnesses(row), seqs),
  ];
  for (const shorten of [...steps.map(skipEstimates), ...steps, () => coarsest]) {
    const shortened = rows.map((row) => (isPruned(row) ? row : { ...shorten(row), stamp: row.stamp }));
    token = formatSession(header, [...addRows(NEW_SESSION, shortened).rows.values()]);
    if (token.length <= MAX_TOKEN_LENGTH) return token;
  }
  // Replaces witnesses that do not fit. No peer can confirm it, so calls fail instead of reading stale data.
  const unconfirmable = createCoarseRow(ALL_BUCKETS, ['-----'], seqs);
  return formatSession(header, [unconfirmable]);
}

/** Returns the token of a whole session, by default for a cookie or a header. */
export const toToken = (session: Session, maxLength = MAX_TOKEN_LENGTH): string =>
  formatWithin(session, [...session.rows.values()], maxLength);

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
  throw createInvalidSessionError('is damaged or incomplete');
}

function parseText(token: string): Session | undefined {
  const radix = 36;
  const end = token.lastIndexOf('!');
  const text = token.slice(0, end);
  const [header = '', ...texts] = text.split('!');
  const checksum = token.slice(end + 1);
  if (checksum !== hashText(text)) return undefined;
  // The header is the format and the cluster.
  if (!/^2\w{0,15}$/.test(header)) return undefined;
  const rows = new Map<string, SessionRow>();
  const writerIds = new Map<string, string>();
  for (const rowText of texts) {
    const [, bucket = '', shards, writer = '', bounds = '', stamp] = ROW.exec(rowText) ?? [];
    if (writer.length === WRITER_ID_LENGTH) writerIds.set(formatIndex(writerIds.size), writer);
    const isIndex = writer.length < SHORT_ID_LENGTH;
    const writerId = isIndex ? writerIds.get(writer) : writer;
    const seqs = bounds.split('.').map((bound) => parseInt(bound, radix));
    if (!writerId || !isIntervals(seqs)) return undefined;
    const row = { bucket, shards: Number(shards) || undefined, writerId: writerId as WriterId, seqs, stamp };
    rows.set(toRowKey(row), row);
  }
  return { cluster: header.slice(1), rows };
}

/** Returns the part of a row that the session does not contain. */
export const findUnseen = ({ rows }: Session, row: SessionRow): Intervals =>
  subtract(row.seqs, rows.get(toRowKey(row))?.seqs ?? NO_INTERVALS);

/** Adds the writes of `row` to a row of the same bucket and writer. */
export function mergeRow(before: SessionRow | undefined, row: SessionRow): SessionRow {
  if (!before) return row;
  const stamp = (before.stamp ?? '') > (row.stamp ?? '') ? before.stamp : row.stamp;
  return { ...row, seqs: union(before.seqs, row.seqs), stamp };
}

/** Returns the session with more writes. */
export function addRows(session: Session, added: Iterable<SessionRow>): Session {
  const rows = new Map(session.rows);
  for (const row of added) {
    const key = toRowKey(row);
    if (row.seqs.length > 0) rows.set(key, mergeRow(rows.get(key), row));
  }
  return { ...session, rows };
}

/**
 * Replaces stable writes with a pruned row, wherever that shortens their rows.
 * @param findStable returns the writes of a row that `pruned` covers
 */
export function pruneSession(
  session: Session,
  pruned: SessionRow,
  findStable: (row: SessionRow) => Intervals,
): Session {
  const rows = new Map<string, SessionRow>();
  let isChanged = false;
  for (const [key, row] of session.rows) {
    const seqs = subtract(row.seqs, findStable(row));
    const isShorter = seqs.length < row.seqs.length;
    isChanged ||= isShorter;
    if (seqs.length > 0) rows.set(key, isShorter ? { ...row, seqs } : row);
  }
  return isChanged ? addRows({ cluster: session.cluster, rows }, [pruned]) : session;
}
