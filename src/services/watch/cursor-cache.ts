import { RumeurError } from '../../model/base/errors.js';

/**
 * The number of changes between two rebuilds of the cursor. Rebuilding it for every change would cost more
 * than sending the change.
 */
const CHANGES_PER_CURSOR = 1000;

/**
 * Keeps a recent cursor from which a live watch can be resumed. All writes before that cursor have been
 * delivered.
 */
export class CursorCache {
  readonly #getCursor: () => string;
  #cursor: string;
  #count = 0;

  /** @param getCursor returns a cursor that is positioned after all writes that this peer has */
  constructor(getCursor: () => string) {
    this.#getCursor = getCursor;
    this.#cursor = getCursor();
  }

  /** Counts one delivered change. */
  countDelivery(): void {
    this.#count++;
    // Build the cursor in a microtask. A cursor built right now would include the other changes of this
    // commit, which have not been delivered yet.
    if (this.#count % CHANGES_PER_CURSOR === 0) queueMicrotask(() => this.#update());
  }

  #update(): void {
    try {
      this.#cursor = this.#getCursor();
    } catch (thrown) {
      // The copy was dropped after the change. The watch has ended, and the previous cursor stays valid.
      if (!(thrown instanceof RumeurError)) throw thrown;
    }
  }

  get cursor(): string {
    return this.#cursor;
  }
}
