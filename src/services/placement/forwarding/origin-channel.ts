import type { Reply } from '../../../contract/operation.ts';
import { encodeClamp } from '../../../contract/operations/clamp-option.ts';
import { callProtocol18, PROTOCOL_18 } from '../../../contract/operations/protocol-18-options.ts';
import type { Options } from '../../../contract/shared-options.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import { CALL_PROTECTION_MS } from '../../../protocol/link-state.ts';
import { findDeadline } from '../../call-waits.ts';
import type { Caller, Channel } from '../../define-operation.ts';
import { toForwardedSession } from '../../sessions/session-request.ts';
import { decodeMarked } from './marked-values.ts';
import type { PacketOf, RelayStream } from './relay-stream.ts';

/** A call is overdue after this many milliseconds, or after its `timeoutMs` if that is shorter. */
const OVERDUE_MS = 1_000;

/**
 * Call ids are unique across channels. A connection opens its channel again after a frozen holder has resumed,
 * and that holder may still reply to the calls of the closed channel.
 */
let nextCall = 0;

interface PendingCall {
  readonly sentAt: number;
  /** After this time, the call stops waiting for a suspected holder. */
  readonly deadline: number;
  readonly resolve: (reply: unknown) => void;
  readonly reject: (error: RumeurError) => void;
}

/** The forwarding peer's end of a `Channel`. It belongs to one client connection and one link. */
export class OriginChannel implements Channel {
  readonly id: number;
  readonly #stream: RelayStream;
  readonly #onClose: () => void;
  readonly #pending = new Map<number, PendingCall>();
  #closedError: RumeurError | undefined;

  constructor(id: number, stream: RelayStream, onClose: () => void) {
    this.#onClose = onClose;
    this.id = id;
    this.#stream = stream;
  }

  get isClosed(): boolean {
    return this.#closedError !== undefined;
  }

  get isOverdue(): boolean {
    const now = performance.now();
    return this.#pending.values().some(({ deadline }) => deadline <= now);
  }

  /** Whether the holder would have kept the link open if it had received any of the pending calls. */
  get hasOnlyRecentCalls(): boolean {
    const now = performance.now();
    return this.#pending.values().every(({ sentAt }) => now - sentAt < CALL_PROTECTION_MS);
  }

  call<R extends Reply>(
    caller: Caller,
    name: string,
    args: readonly unknown[],
    options: Options,
  ): Promise<R> {
    if (this.#stream.protocol !== PROTOCOL_18) return this.#send(caller, name, args, options);
    const send = (knownName: string, known: Options): Promise<R> =>
      this.#send(caller, knownName, args, encodeClamp(name, known));
    return callProtocol18(name, options, send) as Promise<R>;
  }

  async #send<R extends Reply>(
    caller: Caller,
    name: string,
    args: readonly unknown[],
    options: Options,
  ): Promise<R> {
    if (this.#closedError) throw this.#closedError;
    const id = nextCall++;
    const owner = 'ephemeral' in options ? caller.getOwner?.() : undefined;
    const sentAt = performance.now();
    const callDeadline = findDeadline(options);
    this.#stream.send({
      type: 'call',
      channel: this.id,
      id,
      name,
      // An omitted argument would arrive as `null`.
      args: args.filter((argument) => argument !== undefined),
      options: { ...options, signal: undefined, session: toForwardedSession(caller, options) },
      callerId: caller.auth.callerId,
      subjectGrants: caller.auth.subjectGrants,
      owner: owner?.id,
      maxPageBytes: caller.maxPageBytes,
      sessionWaitMs: caller.attemptMs,
      leaderWaitMs: caller.attemptMs ?? caller.replyWithinMs,
      deadline: callDeadline && {
        elapsedMs: Math.floor(sentAt - callDeadline.startedAt),
        remainingMs: Math.ceil(callDeadline.endsAt - sentAt),
      },
    });
    const deadline = sentAt + Math.min(options.timeoutMs ?? Infinity, OVERDUE_MS);
    const reply = await new Promise((resolve, reject) =>
      this.#pending.set(id, { resolve, reject, sentAt, deadline }),
    );
    return decodeMarked(reply, caller.codec, options) as R;
  }

  receive(packet: PacketOf<'reply' | 'error'>): void {
    const call = this.#pending.get(packet.id);
    this.#pending.delete(packet.id);
    if (packet.type === 'reply') call?.resolve(packet.reply);
    else call?.reject(new RumeurError(packet.error.code, packet.error.message, packet.error));
  }

  /** Makes the calls that a stopping holder has not started try another holder. */
  refuseAllExcept(running: ReadonlySet<number>): void {
    for (const [id, call] of this.#pending) {
      if (running.has(id)) continue;
      this.#pending.delete(id);
      call.reject(createStoppingError());
    }
  }

  /** Rejects the pending calls, and makes the holder cancel those that wait. */
  close(error: RumeurError): void {
    if (this.#closedError) return;
    this.#closedError = error;
    this.#stream.send({ type: 'close', channel: this.id });
    for (const call of this.#pending.values()) call.reject(error);
    this.#pending.clear();
    this.#onClose();
  }
}

export const createStoppingError = (): RumeurError =>
  new RumeurError('BUCKET_UNAVAILABLE', 'the holder is stopping');
