import type { SessionUpdate } from '../../contract/client-handshake.ts';
import { type OperationSpec, type Reply, usesSession } from '../../contract/operation.ts';
import {
  formatWithin,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
  type SessionRow,
} from '../../model/base/session-token.ts';
import { SessionState } from '../../model/base/sessions/session-state.ts';
import type { Dot } from '../../model/vector/dot.ts';
import { type CallerSession, formatRequest, type SessionRequest } from './session-request.ts';
import type { SessionService } from './session-service.ts';

/** The cache of requests is cleared after their texts have reached this total length. */
const MAX_CACHED_REQUEST_LENGTH = 65_536;

/**
 * What a plain client has seen, as far as one connection needs it. A call at this peer uses the rows directly.
 * A forwarded call carries them as a token, so that it keeps the guarantees too. `PlainSession` is the client's
 * side.
 *
 * The connection must send the result of `takeUpdate` with each packet that has a reply.
 */
export class ConnectionSession implements CallerSession {
  readonly #sessions: SessionService;
  readonly #state = new SessionState();
  /** What the calls have made or read since the last reply packet. */
  readonly #unreported = new SessionState();
  /** The latest write in each stored bucket, if `#unreported` still lacks its rows. */
  readonly #latestWrites = new Map<string, { readonly write: Dot; readonly listRows: () => SessionRow[] }>();
  /** A cache of the requests, by stored bucket. */
  readonly #requests = new Map<string, SessionRequest>();
  #cachedLength = 0;
  /** The total length of the tokens that were added since the size was last checked. */
  #addedLength = 0;

  constructor(sessions: SessionService) {
    this.#sessions = sessions;
  }

  get rows(): CallerSession['rows'] {
    return this.#state.rows;
  }

  /** Applies an untrusted `SessionUpdate` of the client. @throws `SESSION_INVALID` */
  receive(update: unknown): void {
    const { added = '', removed } = (update ?? {}) as SessionUpdate;
    if (removed !== undefined) {
      this.#forget(removed);
      return;
    }
    this.#invalidate(this.#state.add(parseSession(added)));
    this.#limitSize(added);
  }

  #forget(token: string): void {
    this.#state.remove(parseSession(token).rows.values());
    this.#requests.clear();
  }

  covers(operation: OperationSpec, options: unknown): boolean {
    if (typeof options !== 'object' || options === null) return false;
    // A call with this option belongs to an explicit session.
    return !('session' in options) && usesSession(operation);
  }

  getRequest(bucket: string): SessionRequest {
    const cached = this.#requests.get(bucket);
    if (cached) return cached;
    const request = this.#buildRequest(bucket);
    this.#cachedLength += request.text.length;
    if (this.#cachedLength > MAX_CACHED_REQUEST_LENGTH) {
      this.#requests.clear();
      this.#cachedLength = 0;
    }
    this.#requests.set(bucket, request);
    return request;
  }

  #buildRequest(bucket: string): SessionRequest {
    const rows = new Map<string, SessionRow>();
    for (const [key, row] of this.#state.rows) {
      if (row.bucket === bucket) rows.set(key, row);
    }
    // The client has checked the identity of the cluster, so the token needs none.
    const session = { cluster: '', rows };
    const token = formatWithin(session, [...rows.values()], MAX_WIRE_TOKEN_LENGTH);
    return { text: formatRequest(token, true), session, isPlain: true };
  }

  /** Discards the cached requests that lack the changed rows. */
  #invalidate(changed: readonly SessionRow[]): void {
    for (const row of changed) this.#requests.delete(row.bucket);
  }

  record(rows: Iterable<SessionRow>): void {
    this.#unreported.add(this.#unreported, rows);
  }

  recordWrite(bucket: string, write: Dot, listRows: () => SessionRow[]): void {
    const previous = this.#latestWrites.get(bucket);
    this.#latestWrites.set(bucket, { write, listRows });
    if (!previous) return;
    const isCovered = previous.write.writerId === write.writerId && previous.write.seq <= write.seq;
    if (!isCovered) this.record(previous.listRows());
  }

  /** Records the token that a holder has returned, and removes it from the reply. */
  recordReply(reply: Reply): Reply {
    if (reply.session === undefined) return reply;
    const { session: token, ...rest } = reply;
    this.record(this.#sessions.parse(token).rows.values());
    return rest;
  }

  /** Returns what is new for the client. Send the result at once, to keep the order. */
  takeUpdate(): SessionUpdate | undefined {
    for (const { listRows } of this.#latestWrites.values()) this.record(listRows());
    this.#latestWrites.clear();
    if (this.#unreported.rows.size === 0) return undefined;
    const state = this.#state;
    const addedRows = state.add(this.#unreported);
    state.cluster = this.#sessions.cluster;
    this.#unreported.rows.clear();
    this.#invalidate(addedRows);
    if (addedRows.length === 0) return undefined;
    const added = formatWithin(state, addedRows, MAX_WIRE_TOKEN_LENGTH);
    this.#limitSize(added);
    return { added };
  }

  /** Drops the rows that no longer fit in a token. It measures them only now and then. */
  #limitSize(added: string): void {
    this.#addedLength += added.length;
    if (this.#addedLength < MAX_WIRE_TOKEN_LENGTH) return;
    this.#addedLength = 0;
    const state = this.#state;
    const token = formatWithin(state, [...state.rows.values()], MAX_WIRE_TOKEN_LENGTH);
    const limited = parseSession(token);
    state.rows.clear();
    state.add(limited);
    this.#requests.clear();
  }
}
