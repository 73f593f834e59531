/**
 * Session tokens. A token names the writes that a session has made or read, as intervals of sequence numbers
 * for each bucket and writer id (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data",
 * 1994). Peers and clients share this module, so it must not import engine code.
 *
 * The text is `1` (the format), `e` (exact) or `p` (pruned), and a hash of the cluster name. Rows of the form
 * `!bucket.writer.lo.hi` follow, with numbers in base 36, and then `!` and a checksum. The checksum detects
 * damage, not forgery. A forged token grants nothing: it can only make its calls wait and then fail.
 */
import { RumeurError } from './errors.js';
import type { WriterId } from './ids.js';
import { type Intervals, isIntervals, NO_INTERVALS, subtract, union } from './intervals.js';

/** The token of a session that has seen nothing. */
export const NEW_SESSION_TOKEN = 'new';
/** Replaces a token that is too long. Every peer rejects it, so no guarantee is dropped silently. */
export const OVERFLOW_TOKEN = 'overflow';
/** The maximum length of a token in a cookie or an HTTP header, in ASCII characters. */
export const MAX_TOKEN_LENGTH = 2000;
/** The maximum length of a token that a client exchanges with a peer. */
export const MAX_WIRE_TOKEN_LENGTH = 32_768;

/** Some writes of one writer in one bucket. */
export interface SessionRow {
  readonly bucket: string;
  readonly writerId: WriterId;
  readonly seqs: Intervals;
}

/** A parsed token. It is immutable. */
export interface Session {
  /** The hash of the cluster name. It is empty in a new session. */
  readonly cluster: string;
  /** Whether the rows omit writes that every member has stored. */
  readonly isPruned: boolean;
  /** The rows, keyed by `bucket.writer`. No row is empty. */
  readonly rows: ReadonlyMap<string, SessionRow>;
}

/** A stored bucket name, a writer id and the bounds. The name of a shard contains a dot. */
const ROW = /^([a-z0-9][a-z0-9_-]{0,63}(?:@[a-z0-9.]{1,16})?)\.([\w-]{21})\.(.+)$/;

const NEW_SESSION: Session = { cluster: '', isPruned: false, rows: new Map() };

const toRowKey = ({ bucket, writerId }: SessionRow): string => `${bucket}.${writerId}`;

/** Returns the 32-bit FNV-1a hash of a text, in base 36. */
export function hashText(text: string): string {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return (hash >>> 0).toString(36);
}

/** Returns the token, or `OVERFLOW_TOKEN` if it is longer than `maxLength`. */
export const limitToken = (token: string, maxLength = MAX_TOKEN_LENGTH): string =>
  token.length > maxLength ? OVERFLOW_TOKEN : token;

/** Formats a session. The result may have any length, so the caller must apply `limitToken`. */
export function formatSession({ cluster, isPruned, rows }: Session): string {
  if (!isPruned && rows.size === 0) return NEW_SESSION_TOKEN;
  let text = `1${isPruned ? 'p' : 'e'}${cluster}`;
  for (const [key, { seqs }] of rows) {
    text += `!${key}`;
    for (const bound of seqs) text += `.${bound.toString(36)}`;
  }
  return `${text}!${hashText(text)}`;
}

export const createInvalidSessionError = (problem: string): RumeurError =>
  new RumeurError('SESSION_INVALID', `the session token ${problem}`, {
    hint: 'pass the token unchanged to the cluster that issued it, or start a new session',
  });

/** Parses untrusted input. @throws `SESSION_INVALID` */
export function parseSession(token: unknown): Session {
  if (token === NEW_SESSION_TOKEN) return NEW_SESSION;
  if (token === OVERFLOW_TOKEN)
    throw createInvalidSessionError('has overflowed: it depends on too many writes that some member lacks');
  const session = typeof token === 'string' && token.length <= MAX_WIRE_TOKEN_LENGTH && parseText(token);
  if (session) return session;
  throw createInvalidSessionError('is damaged or incomplete');
}

function parseText(token: string): Session | undefined {
  const end = token.lastIndexOf('!');
  const text = token.slice(0, end);
  const [header = '', ...texts] = text.split('!');
  if (token.slice(end + 1) !== hashText(text) || !/^1[ep]\w{1,7}$/.test(header)) return undefined;
  const rows = new Map<string, SessionRow>();
  for (const rowText of texts) {
    const [, bucket = '', writerId, bounds = ''] = ROW.exec(rowText) ?? [];
    const seqs = bounds.split('.').map((bound) => parseInt(bound, 36));
    if (!writerId || !isIntervals(seqs)) return undefined;
    const row = { bucket, writerId: writerId as WriterId, seqs };
    rows.set(toRowKey(row), row);
  }
  return { cluster: header.slice(2), isPruned: header[1] === 'p', rows };
}

/** Returns the session's writes for the bucket and writer of a row. */
const getSeqs = ({ rows }: Session, row: SessionRow): Intervals =>
  rows.get(toRowKey(row))?.seqs ?? NO_INTERVALS;

/** Returns the part of a row that the session does not contain. */
export const findUnseen = (session: Session, row: SessionRow): Intervals =>
  subtract(row.seqs, getSeqs(session, row));

/** Returns the session with more writes. */
export function addRows(session: Session, added: Iterable<SessionRow>): Session {
  const rows = new Map(session.rows);
  for (const row of added) {
    const key = toRowKey(row);
    const seqs = union(rows.get(key)?.seqs ?? NO_INTERVALS, row.seqs);
    if (seqs.length > 0) rows.set(key, { ...row, seqs });
  }
  return { ...session, rows };
}

/**
 * Removes the writes that every member has stored, wherever that shortens the token.
 * @param findStable returns those writes for the bucket and writer of a row
 */
export function pruneSession(session: Session, findStable: (row: SessionRow) => Intervals): Session {
  const rows = new Map<string, SessionRow>();
  let { isPruned } = session;
  for (const [key, row] of session.rows) {
    const seqs = subtract(row.seqs, findStable(row));
    const isShorter = seqs.length < row.seqs.length;
    isPruned ||= isShorter;
    if (seqs.length > 0) rows.set(key, isShorter ? { ...row, seqs } : row);
  }
  return { cluster: session.cluster, isPruned, rows };
}

/**
 * Applies the reply of one call to a session that other calls have changed in the meantime. This is a
 * three-way merge: it adds the rows that the peer extended, and removes the writes that the peer pruned.
 */
export function mergeReply(current: Session, sent: Session, received: Session): Session {
  const { rows } = received.isPruned
    ? pruneSession(current, (row) => subtract(getSeqs(sent, row), getSeqs(received, row)))
    : current;
  return addRows(
    { cluster: received.cluster, isPruned: current.isPruned || received.isPruned, rows },
    [...received.rows.values()].filter((row) => findUnseen(sent, row).length > 0),
  );
}
