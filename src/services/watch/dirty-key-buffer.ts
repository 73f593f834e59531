import { RumeurError } from '../../model/base/errors.js';
import { memberKey } from '../../model/policies/set.js';
import type { RowChange } from '../../contract/types/watch-and-topic-events.js';

/**
 * The maximum number of expirations buffered per reader. Further expirations are dropped. A durable consumer
 * finds them by a scan, and any other client must detect them from the values' `expiresAt`.
 */
const MAX_EXPIRATIONS = 20_000;
/**
 * The maximum number of changed keys tracked per reader. If more keys change, the reader scans all new writes
 * instead.
 */
const MAX_DIRTY_KEYS = 100;

/**
 * Calls `listener` with each change, and with an error when the watch ends. Returns a function that stops the
 * watch.
 */
export type StartWatch = (listener: (event: RowChange | RumeurError) => void) => () => void;

/** The changes to the keys that a feed reader follows, buffered between two reads. */
export interface BufferedChanges {
  /**
   * The values that expired. They must be buffered, because an expiry is not a write and a scan from a cursor
   * finds only writes.
   */
  readonly expirations: readonly RowChange[];
  /** Whether `expirations` may be incomplete, because the watch has just started or the buffer was full. */
  readonly hasGap: boolean;
  /** The store keys of all changes, or `undefined` if they are unknown. */
  readonly keys: ReadonlySet<string> | undefined;
}

/** Buffers changed keys and expirations between reads of a change feed. */
export class DirtyKeyBuffer {
  readonly #watch: StartWatch;
  readonly #expirations: RowChange[] = [];
  #keys: Set<string> | undefined;
  #stop: (() => void) | undefined;

  constructor(watch: StartWatch) {
    this.#watch = watch;
  }

  /** Returns the changes since the previous call. The first call starts the watch. */
  take(): BufferedChanges {
    const hasGap = !this.#stop || this.#expirations.length === MAX_EXPIRATIONS;
    this.#stop ??= this.#watch((event) =>
      event instanceof RumeurError ? this.close() : this.#record(event),
    );
    const keys = this.#keys;
    this.#keys = new Set();
    return { expirations: this.#expirations.splice(0), hasGap, keys };
  }

  #record(row: RowChange): void {
    const { key, member, value, expiresAt } = row;
    if (this.#keys?.size === MAX_DIRTY_KEYS) this.#keys = undefined;
    this.#keys?.add(member ? memberKey(key, member.name) : key);
    if (value === null && expiresAt !== undefined && this.#expirations.length < MAX_EXPIRATIONS)
      this.#expirations.push(row);
  }

  readonly close = (): void => {
    this.#stop?.();
    this.#stop = this.#keys = undefined;
  };
}
