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
  run(call: Call): void;
}

/**
 * Delays the calls of one client while the connection or link for their replies is full. The client's
 * window cannot prevent that state, because it knows neither the size of the replies nor the load of others.
 */
export class HeldCalls<Call extends object> {
  readonly #host: HeldCallsHost<Call>;
  readonly #memory: FairShare;
  readonly #callerId: string | undefined;
  /** The calls as JSON, whose size is known. */
  readonly #calls = new Fifo<string>();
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
  tryHold(call: Call): boolean {
    if (this.#calls.length === 0 && !this.#host.isFull()) {
      this.#stalledMs = 0;
      return false;
    }
    if (this.#stalledMs >= MAX_HOLD_STALL_MS) return false;
    const text = stringify(call);
    if (text === undefined || !this.#hasRoom(text)) {
      this.releaseAll();
      return false;
    }
    this.#memory.charge(this.#callerId, text.length + HELD_CALL_BYTES);
    this.#calls.push(text);
    this.#timer ??= setInterval(() => this.#poll(), POLL_MS);
    return true;
  }

  #hasRoom(text: string): boolean {
    if (this.#calls.length >= MAX_HELD_CALLS) return false;
    return this.#memory.hasRoom(this.#callerId, text.length + HELD_CALL_BYTES);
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
    const text = this.#calls.shift() as string;
    this.#memory.charge(this.#callerId, -(text.length + HELD_CALL_BYTES));
    this.#host.run(JSON.parse(text) as Call);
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
