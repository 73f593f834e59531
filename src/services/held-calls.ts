import { Fifo } from '../model/base/collections.js';
import type { FairShare } from '../model/base/fair-share.js';

/** The memory of a held call, besides its text. */
const HELD_CALL_BYTES = 128;
/** Twice what the window of a client allows, which leaves room for calls that have timed out. */
const MAX_HELD_CALLS = 4_000;
const POLL_MS = 5;
/** A connection that can start no call for this long is overloaded, and not merely in a burst. */
const MAX_HOLD_STALL_MS = 5_000;

interface HeldCallsHost<Call> {
  /** Whether a call would be refused now, because earlier calls or replies fill a limit. */
  isFull(): boolean;
  run(call: Call, attachment?: Uint8Array): void;
}

interface HeldCall {
  /** The call as JSON, whose size is known. */
  readonly text: string;
  readonly attachment: Uint8Array | undefined;
  readonly bytes: number;
}

/**
 * Delays the calls of one client while the connection or link for their replies is full. The client's
 * window cannot prevent that state, because it knows neither the size of the replies nor the load of others.
 */
export class HeldCalls<Call extends object> {
  readonly #host: HeldCallsHost<Call>;
  readonly #memory: FairShare;
  readonly #callerId: string | undefined;
  readonly #calls = new Fifo<HeldCall>();
  #timer: NodeJS.Timeout | undefined;
  /** Counts polls instead of time, so that a pause of this process does not end the wait. */
  #stalledMs = 0;

  /** @param memory the size of the held calls of all connections */
  constructor(host: HeldCallsHost<Call>, memory: FairShare, callerId: string | undefined) {
    this.#host = host;
    this.#memory = memory;
    this.#callerId = callerId;
  }

  /** Returns `false` if the caller must run the call now. No earlier call is then held. */
  tryHold(call: Call, attachment?: Uint8Array): boolean {
    if (this.#calls.length === 0 && !this.#host.isFull()) {
      this.#stalledMs = 0;
      return false;
    }
    if (this.#stalledMs >= MAX_HOLD_STALL_MS) return false;
    const text = stringify(call);
    const bytes = HELD_CALL_BYTES + (text?.length ?? 0) + (attachment?.length ?? 0);
    if (text === undefined || !this.#hasRoom(bytes)) {
      this.releaseAll();
      return false;
    }
    this.#memory.charge(this.#callerId, bytes);
    // The attachment is copied, because it may be a view of a much larger buffer.
    this.#calls.push({ text, attachment: attachment && new Uint8Array(attachment), bytes });
    this.#timer ??= setInterval(() => this.#poll(), POLL_MS);
    return true;
  }

  #hasRoom(bytes: number): boolean {
    if (this.#calls.length >= MAX_HELD_CALLS) return false;
    return this.#memory.hasRoom(this.#callerId, bytes);
  }

  #poll(): void {
    this.#stalledMs += POLL_MS;
    while (this.#calls.length > 0 && !this.#host.isFull()) {
      this.#stalledMs = 0;
      this.#runNext();
    }
    if (this.#calls.length === 0 || this.#stalledMs >= MAX_HOLD_STALL_MS) this.releaseAll();
  }

  /** Passes all calls to the host, which refuses them if it is still full, and drops them if the client has left. */
  releaseAll(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
    while (this.#calls.length > 0) this.#runNext();
  }

  #runNext(): void {
    const { text, attachment, bytes } = this.#calls.shift() as HeldCall;
    this.#memory.charge(this.#callerId, -bytes);
    this.#host.run(JSON.parse(text) as Call, attachment);
  }
}

function stringify(call: object): string | undefined {
  try {
    return JSON.stringify(call);
  } catch {
    // The call is nested too deeply, so the dispatcher will reject it.
    return undefined;
  }
}
