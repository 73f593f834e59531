import { RumeurError } from '../../data/base/errors.js';
import type { RowChange } from '../told.js';

/** Ends that wait for one reader. Of further ones it knows by `expiresAt` alone. */
const MOST = 20_000;

/** Calls `listener` with each change, and with an error when no more will come; returns the way to stop it. */
export type Watch = (listener: (heard: RowChange | RumeurError) => void) => () => void;

/** Values that end by themselves while somebody reads: nothing is written then, so no position shows it. */
export class Ends {
  readonly #watch: Watch;
  readonly #rows: RowChange[] = [];
  #stop: (() => void) | undefined;

  constructor(watch: Watch) {
    this.#watch = watch;
  }

  /** Those since the last call. From the first one on it listens. */
  take(): RowChange[] {
    this.#stop ??= this.#watch((heard) => {
      if (heard instanceof RumeurError) this.close();
      else if (heard.value === null && heard.expiresAt !== undefined && this.#rows.length < MOST)
        this.#rows.push(heard);
    });
    return this.#rows.splice(0);
  }

  readonly close = (): void => {
    this.#stop?.();
    this.#stop = undefined;
  };
}
