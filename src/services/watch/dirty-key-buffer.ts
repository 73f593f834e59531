import { RumeurError } from '../../model/base/errors.js';
import { memberKey } from '../../model/policies/set.js';
import type { RowChange } from '../../contract/types/events.js';

/** Ends that wait for one reader. Of further ones it knows by `expiresAt` alone. */
const MAX_EXPIRATIONS = 20_000;
/** Keys that are remembered for one reader. Who has more to read goes through all writes. */
const MAX_DIRTY_KEYS = 100;

/** Calls `listener` with each change, and with an error when no more will come; returns the way to stop it. */
export type StartWatch = (listener: (heard: RowChange | RumeurError) => void) => () => void;

/** What has happened to the keys of a reader between two reads. */
export interface BufferedChanges {
  /** Values that have ended by themselves: nothing is written then, so no cursor shows it. */
  readonly expirations: readonly RowChange[];
  /** All that have changed, as they are stored; `undefined` where that is not known. */
  readonly keys: ReadonlySet<string> | undefined;
}

/** Listens for a reader while it does not read. */
export class DirtyKeyBuffer {
  readonly #watch: StartWatch;
  readonly #expirations: RowChange[] = [];
  #keys: Set<string> | undefined;
  #stop: (() => void) | undefined;

  constructor(watch: StartWatch) {
    this.#watch = watch;
  }

  /** Since the last call. From the first one on it listens. */
  take(): BufferedChanges {
    this.#stop ??= this.#watch((heard) =>
      heard instanceof RumeurError ? this.close() : this.#record(heard),
    );
    const keys = this.#keys;
    this.#keys = new Set();
    return { expirations: this.#expirations.splice(0), keys };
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
