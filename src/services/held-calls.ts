import { waitAtMost } from '../plumbing/async/abort.ts';
import { Fifo } from '../model/base/collections.ts';
import type { FairShare } from '../model/base/fair-share.ts';

/** The memory of a held call, besides its text. */
const HELD_CALL_BYTES = 128;
/** Twice what the window of a client allows, which leaves room for calls that have timed out. */
const MAX_HELD_CALLS = 4_000;
/** A connection that can start no call for this long is overloaded, and not merely in a burst. */
const MAX_HOLD_STALL_MS = 5_000;
/** One wait counts at most this much towards a stall, so that a pause of this process does not cause one. */
const STALL_STEP_MS = 1_000;

interface HeldCallsHost<Call> {
  /** Whether a call would be refused now, because earlier calls or replies fill a limit. */
  isFull(): boolean;
  /** Resolves when `isFull` may have changed. */
  whenDrained(): Promise<void>;
  /** Returns how long the next call must wait, as for a rate limit. @param isBurst whether calls are held */
  getDelayMs?(isBurst: boolean): number;
  run(call: Call, attachment: Uint8Array | undefined, receivedAt: number): void;
}

interface HeldCall {
  /** The call as JSON, whose size is known. */
  readonly text: string;
  readonly attachment: Uint8Array | undefined;
  readonly bytes: number;
  readonly receivedAt: number;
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
  #isDraining = false;
  #stalledMs = 0;

  /** @param memory the size of the held calls of all connections */
  constructor(host: HeldCallsHost<Call>, memory: FairShare, callerId: string | undefined) {
    this.#host = host;
    this.#memory = memory;
    this.#callerId = callerId;
  }

  /** Returns `false` if the caller must run the call now. No earlier call is then held. */
  tryHold(call: Call, attachment?: Uint8Array): boolean {
    this.#endStallIfRoom();
    if (this.#calls.length === 0 && this.#getWaitMs() === 0) return false;
    const text = stringify(call);
    const bytes = HELD_CALL_BYTES + (text?.length ?? 0) + (attachment?.length ?? 0);
    if (text === undefined || !this.#hasRoom(bytes)) {
      this.releaseAll();
      return false;
    }
    this.#memory.charge(this.#callerId, bytes);
    // The attachment is copied, because it may be a view of a much larger buffer.
    this.#calls.push({
      text,
      attachment: attachment && new Uint8Array(attachment),
      bytes,
      receivedAt: performance.now(),
    });
    if (!this.#isDraining) void this.#drain();
    return true;
  }

  #hasRoom(bytes: number): boolean {
    if (this.#calls.length >= MAX_HELD_CALLS) return false;
    return this.#memory.hasRoom(this.#callerId, bytes);
  }

  /** Returns the longest time to wait before asking again, or 0 if the host must get the next call now. */
  #getWaitMs(): number {
    if (this.#stalledMs < MAX_HOLD_STALL_MS && this.#host.isFull()) return STALL_STEP_MS;
    const delayMs = this.#host.getDelayMs?.(this.#calls.length > 0) ?? 0;
    // A caller that is so far beyond its rate gets an error, which says more than a timeout.
    return delayMs > MAX_HOLD_STALL_MS ? 0 : delayMs;
  }

  async #drain(): Promise<void> {
    this.#isDraining = true;
    while (this.#calls.length > 0) {
      this.#endStallIfRoom();
      const waitMs = this.#getWaitMs();
      if (waitMs === 0) {
        this.#runNext();
        continue;
      }
      const startedAt = performance.now();
      await waitAtMost(this.#host.whenDrained(), waitMs);
      this.#stalledMs += Math.min(waitMs, performance.now() - startedAt);
    }
    this.#isDraining = false;
  }

  #endStallIfRoom(): void {
    if (this.#stalledMs > 0 && !this.#host.isFull()) this.#stalledMs = 0;
  }

  /** Passes all calls to the host, which refuses them if it is still full, and drops them if the client has left. */
  releaseAll(): void {
    while (this.#calls.length > 0) this.#runNext();
  }

  #runNext(): void {
    const { text, attachment, bytes, receivedAt } = this.#calls.shift() as HeldCall;
    this.#memory.charge(this.#callerId, -bytes);
    this.#host.run(JSON.parse(text) as Call, attachment, receivedAt);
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
