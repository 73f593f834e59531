import { RumeurError } from '../../model/base/errors.js';
import { memberKey } from '../../model/policies/set.js';
import type { RowChange } from '../../contract/types/events.js';

/** Ends that wait for one reader. Of further ones it knows by `expiresAt` alone. */
const MOST_ENDS = 20_000;
/** Keys that are remembered for one reader. Who has more to read goes through all writes. */
const MOST_KEYS = 100;

/** Calls `listener` with each change, and with an error when no more will come; returns the way to stop it. */
export type Watch = (listener: (heard: RowChange | RumeurError) => void) => () => void;

/** What has happened to the keys of a reader between two reads. */
export interface Meanwhile {
  /** Values that have ended by themselves: nothing is written then, so no cursor shows it. */
  readonly ended: readonly RowChange[];
  /** All that have changed, as they are stored; `undefined` where that is not known. */
  readonly keys: ReadonlySet<string> | undefined;
}

/** Listens for a reader while it does not read. */
export class Hearing {
  readonly #watch: Watch;
  readonly #ended: RowChange[] = [];
  #keys: Set<string> | undefined;
  #stop: (() => void) | undefined;

  constructor(watch: Watch) {
    this.#watch = watch;
  }

  /** Since the last call. From the first one on it listens. */
  take(): Meanwhile {
    this.#stop ??= this.#watch((heard) => (heard instanceof RumeurError ? this.close() : this.#note(heard)));
    const keys = this.#keys;
    this.#keys = new Set();
    return { ended: this.#ended.splice(0), keys };
  }

  #note(row: RowChange): void {
    const { key, member, value, expiresAt } = row;
    if (this.#keys?.size === MOST_KEYS) this.#keys = undefined;
    this.#keys?.add(member ? memberKey(key, member.name) : key);
    if (value === null && expiresAt !== undefined && this.#ended.length < MOST_ENDS) this.#ended.push(row);
  }

  readonly close = (): void => {
    this.#stop?.();
    this.#stop = this.#keys = undefined;
  };
}
