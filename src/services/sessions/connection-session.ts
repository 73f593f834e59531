import type { SessionUpdate } from '../../contract/client-handshake.js';
import type { Reply } from '../../contract/operation.js';
import {
  formatSession,
  formatWithin,
  isCoarse,
  isPruned,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
  type Session,
} from '../../model/base/session-token.js';
import {
  listDifference,
  selectRows,
  type SessionCall,
  SessionState,
} from '../../model/base/sessions/session-state.js';
import type { SessionCaller, SessionService } from './session-service.js';
import { MAX_SESSION_WAIT_MS } from './session-waiters.js';

/** With more rows, a connection forgets the writes that every member has. */
const MAX_EXACT_ROWS = 32;
/** With so few rows, one cached token for all calls is cheaper than selecting the rows of each. */
const MAX_UNSELECTED_ROWS = 8;
const PRUNE_INTERVAL_MS = 1_000;
/** A client must have time to ask this many peers, or it would get `TIMEOUT` instead of `SESSION_BEHIND`. */
const WAITS_PER_TIMEOUT = 4;

/**
 * What a plain client has seen, as far as one connection needs it. It supplies the tokens that the client
 * does not send, so that forwarded calls and moving shards keep the guarantees too. `PlainSession` is the
 * client's side.
 */
export class ConnectionSession {
  readonly #sessions: SessionService;
  readonly #caller: SessionCaller;
  readonly #waitMs: number;
  readonly #state = new SessionState();
  #pruneAt = 0;
  /** The token of the last call, if it had all rows. */
  #cached: { readonly version: number; readonly token: string } | undefined;
  /** The total length of the tokens that were added since the size was last checked. */
  #addedLength = 0;

  /** @param timeoutMs how long the client waits for a reply */
  constructor(sessions: SessionService, caller: SessionCaller, timeoutMs: number) {
    this.#sessions = sessions;
    this.#caller = caller;
    const timeoutShareMs = Math.max(1, Math.floor(timeoutMs / WAITS_PER_TIMEOUT));
    this.#waitMs = Math.min(MAX_SESSION_WAIT_MS, timeoutShareMs);
  }

  /** Applies an untrusted `SessionUpdate` of the client. @throws `SESSION_INVALID` */
  receive(update: unknown): void {
    const { added = '', removed } = (update ?? {}) as SessionUpdate;
    if (removed !== undefined) {
      this.#forget(removed);
      return;
    }
    this.#state.add(parseSession(added));
    this.#limitSize(added);
  }

  #forget(token: string): void {
    const state = this.#state;
    const rows = [...parseSession(token).rows.values()];
    // A coarse row summarizes other rows, but does not list them. So a coarse row in the token may refer to
    // any stored row, and a stored coarse row may include any row of the token.
    if (rows.some((row) => isCoarse(row) && !isPruned(row))) state.rows.clear();
    const storedCoarseRows = [...state.rows.values()].filter(isCoarse);
    state.remove([...rows, ...storedCoarseRows]);
  }

  /** Returns the option `session` for a call. */
  getToken(call: SessionCall): string {
    const { version, rows } = this.#state;
    if (this.#cached?.version === version) return this.#cached.token;
    // The client has checked the identity of the cluster, so the token needs none.
    const header = { cluster: '' };
    const isSmall = rows.size <= MAX_UNSELECTED_ROWS;
    const selected = isSmall ? [...rows.values()] : selectRows(rows.values(), call);
    const token = this.#sessions.formatPlainRequest(header, selected, this.#waitMs);
    if (isSmall) this.#cached = { version, token };
    return token;
  }

  /** Replaces the token in a reply with what is new for the client. Send the result at once, to keep the order. */
  recordReply(reply: Reply): Reply & { readonly seen?: SessionUpdate } {
    if (reply.session === undefined) return reply;
    const { session: token, ...rest } = reply;
    const state = this.#state;
    const addedRows = state.add(this.#sessions.parse(token));
    const remaining = this.#pruneIfDue();
    let removed: string | undefined;
    const wasPruned = remaining !== state;
    if (wasPruned) {
      const stable = listDifference(state, remaining);
      state.remove(stable);
      const replacementRows = state.add(remaining);
      addedRows.push(...replacementRows);
      removed = formatWithin(state, stable, MAX_WIRE_TOKEN_LENGTH);
    }
    if (addedRows.length === 0 && removed === undefined) return rest;
    const added = formatSession(state, addedRows);
    this.#limitSize(added);
    return Object.assign(rest, { seen: { added, removed } });
  }

  /** Returns the state itself if nothing is pruned. */
  #pruneIfDue(): Session {
    const state = this.#state;
    // A pruned row must be renewed when the members change.
    const needsPruning = state.rows.size > MAX_EXACT_ROWS || [...state.rows.values()].some(isPruned);
    if (!needsPruning) return state;
    if (performance.now() < this.#pruneAt) return state;
    this.#pruneAt = performance.now() + PRUNE_INTERVAL_MS;
    return this.#sessions.prune(state, this.#caller);
  }

  /** Makes the rows coarse if they no longer fit in a token. It measures them only now and then. */
  #limitSize(added: string): void {
    this.#addedLength += added.length;
    if (this.#addedLength < MAX_WIRE_TOKEN_LENGTH) return;
    this.#addedLength = 0;
    const state = this.#state;
    const token = formatWithin(state, [...state.rows.values()], MAX_WIRE_TOKEN_LENGTH);
    const limited = parseSession(token);
    state.rows.clear();
    state.add(limited);
  }
}
