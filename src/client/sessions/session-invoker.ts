/**
 * Makes the calls of an `Invoker` an explicit session. Each call carries a token in its context, and
 * the peer returns a new token in the reply if the call has read or written something new.
 */
import type { CallContext, Invoker, StreamSource } from '../../contract/invoker.ts';
import { andThen, type MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import {
  formatSession,
  formatWithin,
  MAX_TOKEN_LENGTH,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
} from '../../model/base/session-token.ts';
import { listUnseen, SessionState } from '../../model/base/sessions/session-state.ts';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from '../../contract/operations/operation-map.ts';
import { OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import { selectRows, type SessionCall } from './select-rows.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** More rows than this never fit in `MAX_TOKEN_LENGTH`, so the invoker need not try. */
const MAX_WHOLE_ROWS = 128;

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

  get cacheStats(): Invoker['cacheStats'] {
    return this.#base.cacheStats;
  }

  reset(): void {
    this.state = new SessionState();
    this.#whole = undefined;
  }

  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown = {},
    context?: CallContext,
  ): MaybePromise<ReplyOf<N, 'stored'>> {
    // Messages are not stored, so they need no token. The dispatcher rejects options that are not an object.
    const isMessage = OPERATION_TABLE[name].subject === 'message';
    if (isMessage || !isRecord(options)) return this.#base.call(name, args, options, context);
    const { state: stateAtCall } = this;
    // The token of the latest attempt. The remote client calls `getToken` again for each one.
    let sent: string;
    const getToken = (): string => {
      sent = this.#formatFor({ name, args, options });
      return sent;
    };
    const session = { owner: this, getToken };
    const result = this.#base.call(name, args, options, { signal: context?.signal, session });
    return andThen(result, (reply) => {
      if (!reply.session) return reply;
      const received = parseSession(reply.session);
      if (stateAtCall === this.state) {
        this.state.add(received);
      } else {
        // The session has been reset since the call, so the rows that the call carried must not return.
        this.state.add(received, listUnseen(parseSession(sent), received.rows.values()));
      }
      return reply;
    });
  }

  stream(name: StreamName, args: ArgsOf<StreamName>, options: unknown = {}): StreamSource {
    if (name !== 'watch' || !isRecord(options)) return this.#base.stream(name, args, options);
    return this.#base.stream(name, args, options, this.#formatFor({ name, args, options }));
  }

  /** The connections belong to the parent. */
  async close(pendingCalls?: Promise<void>): Promise<void> {
    await pendingCalls;
  }

  /** Builds the token for a call. It has all rows if they are few, and otherwise those that the call needs. */
  #formatFor(call: SessionCall): string {
    const { state } = this;
    if (this.#whole?.version === state.version) return this.#whole.token;
    const rows = [...state.rows.values()];
    const token = rows.length <= MAX_WHOLE_ROWS ? formatSession(state, rows) : undefined;
    if (token === undefined || token.length > MAX_TOKEN_LENGTH) {
      return formatWithin(state, selectRows(rows, call), MAX_WIRE_TOKEN_LENGTH);
    }
    this.#whole = { token, version: state.version };
    return token;
  }
}
