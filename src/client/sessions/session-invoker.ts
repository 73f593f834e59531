/**
 * Makes the calls of an `Invoker` an explicit session. Each call carries a token in the option `session`, and
 * the peer returns a new token in the reply if the call has read or written something new.
 */
import type { CallKind, Invoker, StreamSource } from '../../contract/invoker.js';
import { andThen, type MaybePromise } from '../../contract/maybe-promise.js';
import {
  ALL_BUCKETS,
  formatRow,
  formatWithin,
  MAX_ROWS_LENGTH,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
} from '../../model/base/session-token.js';
import { selectRows, type SessionCall, SessionState } from '../../model/base/sessions/session-state.js';
import { isRecord } from '../connection-errors.js';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from '../../contract/operations/operation-map.js';

export class SessionInvoker implements Invoker {
  state = new SessionState();
  /** The last token that had all rows. It serves every call until the state changes. */
  #whole: { readonly token: string; readonly version: number } | undefined;
  readonly #base: Invoker;

  /** Starts a session on the connections of `parent`. @throws `SESSION_INVALID` */
  constructor(parent: Invoker, token?: unknown) {
    this.#base = parent instanceof SessionInvoker ? parent.#base : parent;
    this.state.add(parseSession(token));
  }

  get limits(): Invoker['limits'] {
    return this.#base.limits;
  }

  reset(): void {
    this.state = new SessionState();
    this.#whole = undefined;
  }

  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown = {},
    kind: CallKind,
    signal?: AbortSignal,
  ): MaybePromise<ReplyOf<N, 'stored'>> {
    // Messages are not stored, so they need no token. The dispatcher rejects options that are not an object.
    if (name === 'publish' || !isRecord(options)) return this.#base.call(name, args, options, kind, signal);
    const { state: stateAtCall } = this;
    // The token of the latest attempt. The cluster client calls `getToken` again for each one.
    let sent: string;
    const getToken = (): string => {
      sent = this.#formatFor({ name, args, options });
      return sent;
    };
    const withToken = Object.assign({ session: getToken() }, options);
    const result = this.#base.call(name, args, withToken, kind, signal, { owner: this, getToken });
    return andThen(result, (reply) => {
      if (!reply.session) return reply;
      const received = parseSession(reply.session);
      // The sent token matters only if the peer has shortened it, or if the session has been reset since.
      const wasShortened = reply.session.includes(ALL_BUCKETS);
      if (wasShortened || stateAtCall !== this.state) {
        this.state.mergeReply(parseSession(sent), received);
      } else {
        stateAtCall.add(received);
      }
      return reply;
    });
  }

  stream(name: StreamName, args: ArgsOf<StreamName>, options: unknown = {}): StreamSource {
    if (name !== 'watch' || !isRecord(options)) return this.#base.stream(name, args, options);
    return this.#base.stream(name, args, { session: this.#formatFor({ name, args, options }), ...options });
  }

  /** The connections belong to the parent. */
  close(): Promise<void> {
    return Promise.resolve();
  }

  /**
   * Builds the token for a call. It has the rows that the call needs. Any remaining space goes to the oldest
   * other rows, so that the peer can prune them.
   */
  #formatFor(call: SessionCall): string {
    const { state } = this;
    if (this.#whole?.version === state.version) return this.#whole.token;
    const rows = new Set(selectRows(state.rows.values(), call));
    const indexes = new Map<string, string>();
    let length = 0;
    for (const row of rows) length += formatRow(row, indexes).length;
    for (const row of state.rows.values()) {
      if (!rows.has(row)) length += formatRow(row, indexes).length;
      if (length > MAX_ROWS_LENGTH) break;
      rows.add(row);
    }
    const token = formatWithin(state, [...rows], MAX_WIRE_TOKEN_LENGTH);
    if (length <= MAX_ROWS_LENGTH) this.#whole = { token, version: state.version };
    return token;
  }
}
