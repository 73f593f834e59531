/** The option `session` inside a peer and between peers: a token, with a prefix if it is a plain client's. */
import type { OperationSpec } from '../../contract/operation.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { has } from '../../model/base/intervals.ts';
import { parseSession, type Session, type SessionRow } from '../../model/base/session-token.ts';
import type { Dot } from '../../model/vector/dot.ts';

const PLAIN_PREFIX = 'plain:';

/** The option `session` of a call that belongs to `caller.session`. It is no token, and never leaves the peer. */
export const CONNECTION_SESSION = 'connection';

/** The session of a plain client's connection, as a call uses it. */
export interface CallerSession {
  readonly rows: Session['rows'];
  /** Whether a client's call belongs to this session. The options need not be valid. */
  covers(operation: OperationSpec, options: unknown): boolean;
  /** Returns what a call in a stored bucket must wait for. */
  getRequest(bucket: string): SessionRequest;
  /** Adds the writes that a call has made or read. */
  record(rows: Iterable<SessionRow>): void;
  /**
   * Like `record`, for a call whose rows cover one write and the earlier writes of its writer. Of several such
   * calls in one packet, only the latest needs to list its rows.
   */
  recordWrite(bucket: string, write: Dot, listRows: () => SessionRow[]): void;
}

/** Returns the session of the caller's connection, if the call belongs to it. */
export const findCallerSession = (
  caller: { readonly session?: CallerSession | undefined },
  options: Options,
): CallerSession | undefined => (options.session === CONNECTION_SESSION ? caller.session : undefined);

/** Returns the option `session` for a holder. `options.bucket` must be a stored name. */
export function toForwardedSession(
  caller: { readonly session?: CallerSession | undefined },
  options: Options,
): string | undefined {
  const session = findCallerSession(caller, options);
  return session ? session.getRequest(getBucket(options)).text : options.session;
}

export interface SessionRequest {
  /** The request as an option. */
  readonly text: string;
  readonly session: Session;
  /** False for an explicit session. */
  readonly isPlain: boolean;
}

export const formatRequest = (token: string, isPlain: boolean): string =>
  isPlain ? PLAIN_PREFIX + token : token;

/** Parses untrusted input. @throws `SESSION_INVALID` */
export function parseRequest(text: string): SessionRequest {
  const isPlain = text.startsWith(PLAIN_PREFIX);
  const session = parseSession(isPlain ? text.slice(PLAIN_PREFIX.length) : text);
  return { text, session, isPlain };
}

/** A request has few rows, so a scan is faster than building the key of one. */
export function hasWrite({ rows }: Session, name: string, write: Dot): boolean {
  for (const { bucket, writerId, seqs } of rows.values()) {
    if (writerId === write.writerId && bucket === name) return has(seqs, write.seq);
  }
  return false;
}
