import type { LinkId } from '../model/base/ids.ts';
import type { Transport } from '../net/transport.ts';
import { bundlePushes, MAX_BUNDLE_BYTES } from '../protocol/push-bundles.ts';
import type { Effects } from '../replica/core/inputs-and-effects.ts';

/** A turn is busy if it has this many local writes. A caller that awaits each write never causes one. */
const BUSY_TURN_WRITES = 8;
/** The peer is under load if a busy turn follows another within this time. */
const LOAD_WINDOW_MS = 10;
/** How long a push may wait for later ones. */
const HOLD_MS = 10;

/**
 * Sends the replica's messages, in order for each link. The pushes of a turn share a socket write. Under load,
 * so do those of several turns, which also saves turns at the receivers. A message of any other turn is sent at
 * once, after the waiting ones. So is a push whose caller waits for other peers.
 *
 * Call `flush` before closing a link, and `clear` when the replica stops.
 */
export class LinkOutbox {
  readonly #transport: Pick<Transport, 'send'>;
  readonly #mayHold: boolean;
  readonly #waiting = new Map<LinkId, { readonly messages: Uint8Array[]; bytes: number }>();
  #busyAt = -Infinity;
  #timer: NodeJS.Timeout | undefined;

  /** @param mayHold whether an acknowledged write survives a crash without its push */
  constructor(transport: Pick<Transport, 'send'>, { mayHold }: { readonly mayHold: boolean }) {
    this.#transport = transport;
    this.#mayHold = mayHold;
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
    const writes = writeOutcomes?.length ?? 0;
    // A lone write has one push for each link, so there is nothing to bundle.
    if (writes === 1 && this.#waiting.size === 0) {
      for (const { link, bytes } of sends) this.#transport.send(link, bytes);
      return;
    }
    const isBusy = writes >= BUSY_TURN_WRITES;
    const isUnderLoad = isBusy && now - this.#busyAt <= LOAD_WINDOW_MS;
    if (isBusy) this.#busyAt = now;
    const hasRoom = this.#enqueue(sends);
    const mayHold = this.#mayHold && !isAwaited;
    if (mayHold && isUnderLoad && hasRoom) this.#timer ??= setTimeout(() => this.flush(), HOLD_MS);
    else this.flush();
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
      const bundled = messages.length === 1 ? messages : bundlePushes(messages);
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
