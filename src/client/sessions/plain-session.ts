/**
 * Gives a remote client read-your-writes and monotonic reads, without a token in its calls.
 *
 * The peer remembers what each connection has seen, and reports every change in a reply. The client collects
 * these changes. Before it uses another connection, it sends the rows that the call needs and that this
 * connection lacks. See docs/internals/replication.md.
 *
 * `attach` each connection once it is open, and send its calls through `call`.
 */
import { type CallHeader, SESSION_EVENT, type SessionUpdate } from '../../contract/client-handshake.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import {
  formatWithin,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
  type SessionRow,
  toRowKey,
} from '../../model/base/session-token.ts';
import { listUnseen, SessionState } from '../../model/base/sessions/session-state.ts';
import type { Connection } from '../connection.ts';
import { KnownCluster } from './known-cluster.ts';
import type { ArgsOf, OperationName, ReplyOf } from '../../contract/operations/operation-map.ts';
import { selectRows, type SessionCall } from './select-rows.ts';
import { REPLIES_EVENT, type ReplyPacket } from '../../contract/pipelining.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** A peer returns these errors only after it has executed a call, so it was not behind the session. */
const EXECUTED_CODES = ['PRECONDITION_FAILED', 'EXISTS', 'OUT_OF_BOUNDS', 'NOT_FOUND'];

/** One attempt of a call. */
export interface RemoteRequest<N extends OperationName> {
  readonly name: N;
  readonly args: ArgsOf<N>;
  readonly options: unknown;
  readonly header: CallHeader;
  readonly timeoutMs: number;
}

/** A call that failed with `SESSION_BEHIND`, and has not succeeded at any peer since. */
interface Stall {
  readonly call: SessionCall;
  readonly cause: RumeurError;
  /** When the client stops waiting. */
  readonly until: number;
  /** What the client had seen at the time of the failure. */
  readonly rows: readonly SessionRow[];
}

/** What the client knows about the session of one open connection. */
interface PeerSession {
  /** The rows that the peer remembers. */
  readonly remembered: SessionState;
  /** The client's rows that the peer may lack. It is empty while the client stays with this connection. */
  unchecked: Set<SessionRow>;
  /** The version of the client's state for which `unchecked` is complete. */
  version: number;
}

/** Returns a text that is equal for two calls if they need the same writes from before the stall. */
function describeWait(call: SessionCall, { rows }: Stall): string {
  const { bucket, consistency, prefix } = call.options;
  return JSON.stringify([call.name, bucket, consistency, prefix, selectRows(rows, call)]);
}

export class PlainSession {
  readonly state = new SessionState();
  readonly cluster = new KnownCluster();
  readonly onWarning: (error: RumeurError) => void;
  readonly #timeoutMs: number;
  readonly #peers = new Map<Connection, PeerSession>();
  #stall: Stall | undefined;

  constructor(timeoutMs: number, onWarning: (error: RumeurError) => void = console.warn) {
    this.#timeoutMs = timeoutMs;
    this.onWarning = onWarning;
  }

  attach(connection: Connection): void {
    const peer: PeerSession = { remembered: new SessionState(), unchecked: new Set(), version: 0 };
    this.#peers.set(connection, peer);
    connection.onClose(() => this.#peers.delete(connection));
    // The peer reports each change once, so the reply to a call that has timed out counts too.
    connection.onEvent(REPLIES_EVENT, ({ seen }: ReplyPacket) => {
      if (seen) this.#receive(peer, seen);
    });
  }

  #receive(peer: PeerSession, update: SessionUpdate): void {
    const added = parseSession(update.added);
    const wasComplete = peer.version === this.state.version;
    this.state.add(added);
    peer.remembered.add(added);
    // The peer has the rows that it has reported, so they need no check.
    if (wasComplete) peer.version = this.state.version;
  }

  /** Like `Connection.send`. The call of an explicit session passes through unchanged. */
  async call<N extends OperationName>(
    connection: Connection,
    { name, args, options, header, timeoutMs }: RemoteRequest<N>,
  ): Promise<ReplyOf<N, 'stored'>> {
    const send = () => connection.send<N, 'stored'>(name, [...args, options], header, timeoutMs);
    if (!isRecord(options) || header.session !== undefined) return send();
    const call = { name, args, options };
    const startedAt = performance.now();
    if (this.#stall && startedAt >= this.#stall.until) this.#giveUp(this.#stall);
    this.#sendRows(connection, call);
    const stallBefore = this.#stall;
    try {
      const reply = await send();
      this.#recordExecution(call);
      return reply;
    } catch (thrown) {
      const cause = toRumeurError(thrown);
      if (EXECUTED_CODES.includes(cause.code)) this.#recordExecution(call);
      // A call that has waited for the writes of an earlier stall must not start another one.
      if (cause.code === 'SESSION_BEHIND' && !stallBefore) {
        this.#stall ??= {
          call,
          cause,
          until: startedAt + this.#timeoutMs,
          rows: [...this.state.rows.values()],
        };
      }
      throw cause;
    }
  }

  #sendRows(connection: Connection, call: SessionCall): void {
    const { state } = this;
    const peer = this.#peers.get(connection);
    if (!peer) return;
    if (peer.version !== state.version) peer.unchecked = new Set(state.rows.values());
    peer.version = state.version;
    if (peer.unchecked.size === 0) return;
    const needed = selectRows(peer.unchecked, call);
    for (const row of needed) peer.unchecked.delete(row);
    const rows = listUnseen(peer.remembered, needed);
    if (rows.length === 0) return;
    peer.remembered.add(state, rows);
    connection.notify(SESSION_EVENT, { added: formatWithin(state, rows, MAX_WIRE_TOKEN_LENGTH) });
  }

  #recordExecution(call: SessionCall): void {
    const stall = this.#stall;
    if (stall && describeWait(call, stall) === describeWait(stall.call, stall)) this.#stall = undefined;
  }

  /**
   * Forgets all writes from before the failure, because a lost peer takes writes of many buckets with it. The
   * writes that are not lost have had `timeoutMs` to replicate.
   */
  #giveUp({ rows, cause }: Stall): void {
    this.#forget(rows);
    const message = `the client continues without writes that it had seen: ${cause.message}`;
    this.onWarning(new RumeurError('SESSION_BEHIND', message, { cause }));
  }

  reset(): void {
    this.cluster.acceptRefused();
    this.#forget([...this.state.rows.values()]);
  }

  #forget(rows: readonly SessionRow[]): void {
    this.#stall = undefined;
    this.state.remove(rows);
    for (const [connection, { remembered }] of this.#peers) {
      const removed = [...remembered.rows.values()].filter((row) => !this.state.rows.has(toRowKey(row)));
      remembered.remove(removed);
      connection.notify(SESSION_EVENT, {
        removed: formatWithin(remembered, removed, MAX_WIRE_TOKEN_LENGTH),
      });
    }
  }
}
