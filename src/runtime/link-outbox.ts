import type { LinkId } from '../model/base/ids.ts';
import type { Transport } from '../net/transport.ts';
import { bundleMessages, MAX_BUNDLE_BYTES } from '../protocol/bundles.ts';
import type { Effects } from '../replica/core/inputs-and-effects.ts';

/** A turn is busy if it writes this many keys. A caller that awaits the write of each key never causes one. */
const BUSY_TURN_WRITES = 8;
/** The peer is under load if a busy turn follows another within this time. */
const LOAD_WINDOW_MS = 10;
/** How long a push may wait for later ones. */
const HOLD_MS = 10;
/**
 * If the writes stop in the first half of this many holds in a row, their callers probably wait for the pushes, for
 * example through a watch at another peer. No push then waits for a while.
 */
const IDLE_HOLDS = { count: 3, pauseMs: 1_000 };

interface OutboxOptions {
  /** Whether an acknowledged write survives a crash without its push. */
  readonly mayHold: boolean;
  /** Returns the highest protocol of a neighbour, once its `hello` has arrived. */
  readonly getProtocol: (link: LinkId) => number | undefined;
}

/**
 * Sends the replica's messages, in order for each link. The messages of a turn share a socket write. Under load,
 * so do the pushes of several turns, which also saves turns at the receivers. A message of any other turn is sent at
 * once, after the waiting ones. So is a push whose caller waits for other peers.
 *
 * Call `flush` before closing a link, and `clear` when the replica stops.
 */
export class LinkOutbox {
  readonly #transport: Pick<Transport, 'send'>;
  readonly #mayHold: boolean;
  readonly #getProtocol: OutboxOptions['getProtocol'];
  readonly #waiting = new Map<LinkId, { readonly messages: Uint8Array[]; bytes: number }>();
  #busyAt = -Infinity;
  /** The times of the first and the last turn of the current hold. */
  #heldSince = 0;
  #heldUntil = 0;
  #idleHolds = 0;
  #pausedUntil = -Infinity;
  #timer: NodeJS.Timeout | undefined;

  constructor(transport: Pick<Transport, 'send'>, { mayHold, getProtocol }: OutboxOptions) {
    this.#transport = transport;
    this.#mayHold = mayHold;
    this.#getProtocol = getProtocol;
  }

  /**
   * @param now the monotonic time of the turn
   * @param isAwaited whether a caller of this turn may wait for other peers
   */
  send(
    { sends, writeOutcomes }: Pick<Effects, 'sends' | 'writeOutcomes'>,
    now: number,
    isAwaited: boolean,
  ): void {
    if (sends.length === 0) return;
    const writes = countWrites(writeOutcomes);
    // A lone write has one push for each link, so there is nothing to bundle.
    if (writes === 1 && this.#waiting.size === 0) {
      for (const { link, bytes } of sends) this.#transport.send(link, bytes);
      return;
    }
    const isBusy = writes >= BUSY_TURN_WRITES;
    const isUnderLoad = isBusy && now - this.#busyAt <= LOAD_WINDOW_MS;
    if (isBusy) this.#busyAt = now;
    const hasRoom = this.#enqueue(sends);
    const mayHold = this.#mayHold && !isAwaited && now >= this.#pausedUntil;
    if (mayHold && isUnderLoad && hasRoom) this.#hold(now);
    else this.flush();
  }

  #hold(now: number): void {
    this.#heldUntil = now;
    if (this.#timer) return;
    this.#heldSince = now;
    this.#timer = setTimeout(() => this.#endHold(), HOLD_MS);
  }

  #endHold(): void {
    const wasIdle = this.#heldUntil - this.#heldSince < HOLD_MS / 2;
    this.#idleHolds = wasIdle ? this.#idleHolds + 1 : 0;
    if (this.#idleHolds >= IDLE_HOLDS.count) this.#pausedUntil = this.#heldSince + IDLE_HOLDS.pauseMs;
    this.flush();
  }

  /** Returns whether the bundle of each link has room for more. */
  #enqueue(sends: Effects['sends']): boolean {
    let hasRoom = true;
    for (const { link, bytes } of sends) {
      const queue = this.#waiting.getOrInsertComputed(link, () => ({ messages: [], bytes: 0 }));
      queue.messages.push(bytes);
      queue.bytes += bytes.length;
      if (queue.bytes >= MAX_BUNDLE_BYTES) hasRoom = false;
    }
    return hasRoom;
  }

  flush(): void {
    if (this.#waiting.size === 0) return;
    for (const [link, { messages }] of this.#waiting) {
      const bundled = messages.length === 1 ? messages : bundleMessages(messages, this.#getProtocol(link));
      for (const bytes of bundled) this.#transport.send(link, bytes);
    }
    this.clear();
  }

  /** Drops the waiting messages. */
  clear(): void {
    this.#waiting.clear();
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

/** Each key of a batch counts. */
const countWrites = (outcomes: Effects['writeOutcomes'] = []): number =>
  outcomes.reduce((count, outcome) => count + (Array.isArray(outcome) ? Math.max(1, outcome.length) : 1), 0);
