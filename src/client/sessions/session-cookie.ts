import type { Database } from '../../contract/database.ts';
import {
  findNewestTime,
  formatSession,
  MAX_ROW_AGE_MS,
  MAX_TOKEN_LENGTH,
  parseSession,
} from '../../model/base/session-token.ts';

const COOKIE_NAME = 'rumeur-session';
/** Captures the value of that cookie in a `Cookie` header. */
const COOKIE_PATTERN = /(?:^|;\s*)rumeur-session=([^;]+)/;
/** A cookie expires this long after its last change, because all of its rows have ended by then. */
const MAX_AGE_SECONDS = 600;

/**
 * For each database, an upper bound on how far the clock of this process is ahead of the peers' clocks, in
 * milliseconds. Without it, a fast clock would end the rows of a cookie early.
 */
const clockLeads = new WeakMap<Database, number>();

/** The part of a `node:http` or Express request that `sessionFromCookie` uses. */
export interface CookieRequest {
  readonly headers: { readonly cookie?: string | undefined };
}

/** The part of a `node:http` or Express response that `sessionFromCookie` uses. */
export interface CookieResponse {
  /** Sends the headers. The session wraps this method to set its cookie first. */
  writeHead(statusCode: number): unknown;
  /** Removes a header that has not been sent yet. */
  removeHeader(name: string): unknown;
  /** Adds a value to a header, and keeps its other values. */
  appendHeader(name: string, value: string): unknown;
}

/**
 * Returns the session of one HTTP request, and carries its token in the cookie `rumeur-session`.
 *
 * ```ts
 * app.use((request, response, next) => {
 *   response.locals.db = sessionFromCookie(peer, request, response);
 *   next();
 * });
 * ```
 *
 * The cookie is set with the headers, if the token has changed, so await your calls before you respond.
 * @throws `SESSION_INVALID` for a cookie that is damaged or has another format. The response then deletes the
 *   cookie, so the browser's next request starts a new session.
 */
export function sessionFromCookie(db: Database, request: CookieRequest, response: CookieResponse): Database {
  const setCookie = (token: string, maxAge: number): unknown =>
    response.appendHeader(
      'set-cookie',
      `${COOKIE_NAME}=${token}; Max-Age=${maxAge}; Path=/; HttpOnly; SameSite=Lax`,
    );
  const match = COOKIE_PATTERN.exec(request.headers.cookie ?? '');
  const received = match?.[1];
  let session: Database;
  try {
    // A longer cookie is forged. Truncating it makes its checksum fail.
    session = db.session(omitEndedRows(db, received?.slice(0, MAX_TOKEN_LENGTH)));
  } catch (error) {
    setCookie('', 0);
    throw error;
  }
  const initial = session.sessionToken();
  // Node.js calls `writeHead` before it sends the headers, even if the application does not.
  const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => unknown;
  response.writeHead = (...args: unknown[]) => {
    const token = session.sessionToken();
    if (token === initial) return writeHead(...args);
    measureClockLead(db, token);
    // Headers that are passed to `writeHead` would replace the cookie, so apply them first.
    const last = args.at(-1);
    const hasHeaders = typeof last === 'object' && last !== null;
    const headers = hasHeaders ? listHeaders(last) : [];
    if (hasHeaders) args.pop();
    for (const [name] of headers) response.removeHeader(name);
    for (const [name, value] of headers) response.appendHeader(name, value);
    setCookie(token, MAX_AGE_SECONDS);
    return writeHead(...args);
  };
  return session;
}

/** Calls to one bucket renew the cookie. That must not extend the life of its other rows. */
function omitEndedRows(db: Database, token: string | undefined): string {
  const session = parseSession(token);
  const peerTime = Date.now() - (clockLeads.get(db) ?? Infinity);
  const rows = [...session.rows.values()].filter(({ time }) => peerTime - time < MAX_ROW_AGE_MS);
  return formatSession(session, rows);
}

function measureClockLead(db: Database, token: string): void {
  const { rows } = parseSession(token);
  // The time of a row is never later than that of the peers.
  const leadMs = Math.max(0, Date.now() - findNewestTime(rows.values()));
  clockLeads.set(db, Math.min(leadMs, clockLeads.get(db) ?? Infinity));
}

/** Lists the headers of `writeHead`: an object, a list of pairs, or a list in which names and values alternate. */
function listHeaders(headers: object): [name: string, value: string][] {
  if (!Array.isArray(headers)) return Object.entries(headers as Record<string, string>);
  if (Array.isArray(headers[0])) return headers as [string, string][];
  const pairs: [string, string][] = [];
  for (let i = 0; i < headers.length; i += 2) pairs.push([headers[i] as string, headers[i + 1] as string]);
  return pairs;
}
